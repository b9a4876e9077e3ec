//! Jira: keeps one issue per group, found by a label with the group key's hash. The issue is
//! created when the group fires, and later updated, resolved or reopened.

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use url::Url;

use crate::config::alertmanager::JiraConfig;
use crate::model::quote;
use crate::notify::attempt::Attempt;
use crate::notify::failure::{Failure, StatusPolicy};
use crate::notify::field::Field;
use crate::notify::notifier::{BoxFuture, Build, BuildError, Delivered, Notifier};
use crate::notify::service::{self, Service};
use crate::notify::structured::Structured;
use crate::notify::truncate;

const MAX_SUMMARY_CHARS: usize = 255;
const MAX_DESCRIPTION_CHARS: usize = 32_767;

#[derive(Debug)]
pub(super) struct Jira {
    service: Service,
    api_url: Url,
    search_url: Url,
    project: Field,
    issue_type: Field,
    summary: Field,
    updates_summary: bool,
    description: Field,
    updates_description: bool,
    priority: Field,
    labels: Vec<Field>,
    fields: Vec<(String, Structured)>,
    reopen_transition: String,
    resolve_transition: String,
    wont_fix_resolution: String,
    reopen_duration: Duration,
}

impl Jira {
    pub(super) fn new(config: &JiraConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let api_url = build.url("api_url", &config.api_url)?;
        let labels = config.labels.iter().enumerate();
        let labels =
            labels.map(|(index, label)| build.text(&format!("labels[{index}]"), label)).collect();
        let fields = config.fields.iter().map(|(name, value)| {
            (name.clone(), Structured::new(build, &format!("fields.{name}"), value))
        });
        let fields = fields.collect();
        Ok(Self {
            service: build.service(StatusPolicy::default())?,
            search_url: search_url(&api_url, &config.api_type),
            api_url,
            project: build.text("project", &config.project),
            issue_type: build.text("issue_type", &config.issue_type),
            summary: build.text("summary", &config.summary.template),
            updates_summary: config.summary.enable_update.unwrap_or(true),
            description: build.text("description", &config.description.template),
            updates_description: config.description.enable_update.unwrap_or(true),
            priority: build.text("priority", &config.priority),
            labels,
            fields,
            reopen_transition: config.reopen_transition.clone(),
            resolve_transition: config.resolve_transition.clone(),
            wont_fix_resolution: config.wont_fix_resolution.clone(),
            reopen_duration: config.reopen_duration,
        })
    }

    /// Finds the group's open or reopenable issue.
    async fn search(&self, attempt: &Attempt, project: &str) -> Result<Option<Issue>, Failure> {
        let search = Search { fields: ["status"], jql: self.jql(attempt, project), max_results: 2 };
        let response = self.call(attempt, Method::POST, &self.search_url, Some(&search)).await?;
        let found: SearchResults = decode(&response)?;
        if found.issues.len() > 1 {
            let issue = found.issues.first().map(|issue| issue.key.as_str());
            tracing::warn!(
                component = "notify",
                integration = "jira",
                issue,
                "more than one issue matched"
            );
        }
        Ok(found.issues.into_iter().next())
    }

    fn jql(&self, attempt: &Attempt, project: &str) -> String {
        let resolution = match self.wont_fix_resolution.as_str() {
            "" => String::new(),
            name => format!("(resolution is EMPTY or resolution != {}) and ", quote(name)),
        };
        let minutes = self.reopen_duration.as_secs() / 60;
        let age = if attempt.is_firing() && !self.reopen_transition.is_empty() && minutes > 0 {
            format!("(resolutiondate is EMPTY OR resolutiondate >= -{minutes}m)")
        } else {
            "statusCategory != Done".to_owned()
        };
        let project = quote(project);
        let label = quote(label(attempt));
        let order = "order by status ASC,resolutiondate DESC";
        format!("{resolution}{age} and project={project} and labels={label} {order}")
    }

    fn issue(
        &self,
        attempt: &mut Attempt,
        project: String,
        is_new: bool,
    ) -> Result<BTreeMap<String, FieldValue>, Failure> {
        let mut fields: BTreeMap<String, FieldValue> = BTreeMap::new();
        let mut set =
            |name: &str, value: Value| fields.insert(name.to_owned(), FieldValue::Plain(value));
        set("project", serde_json::json!({"key": project}));
        set("issuetype", serde_json::json!({"name": attempt.render_required(&self.issue_type)?}));
        let summary = truncate::chars(&attempt.render_title(&self.summary), MAX_SUMMARY_CHARS);
        if is_new || self.updates_summary {
            set("summary", summary.into());
        }
        let labels = self.labels.iter().filter_map(|field| attempt.try_render(field));
        let mut labels: Vec<String> = labels.collect();
        labels.push(label(attempt));
        labels.sort_unstable();
        set("labels", labels.into());
        let priority = attempt.render(&self.priority);
        if !priority.is_empty() {
            set("priority", serde_json::json!({"name": priority}));
        }
        let others: Vec<_> =
            self.fields.iter().map(|(name, value)| (name.clone(), value.render(attempt))).collect();
        let description = self.description(attempt)?;
        if let Some(description) = description.filter(|_| is_new || self.updates_description) {
            fields.insert("description".to_owned(), description);
        }
        fields.extend(others.into_iter().map(|(name, value)| (name, FieldValue::Plain(value))));
        Ok(fields)
    }

    /// Renders the description. API v3 expects a JSON document instead of a string.
    fn description(&self, attempt: &mut Attempt) -> Result<Option<FieldValue>, Failure> {
        let earlier_errors = attempt.template_errors().len();
        let is_document = self.api_url.path().trim_end_matches('/').ends_with("/3");
        if !is_document {
            let text =
                truncate::chars(&attempt.render_message(&self.description), MAX_DESCRIPTION_CHARS);
            return Ok((!text.is_empty()).then(|| FieldValue::Plain(text.into())));
        }
        let Some(text) = attempt.try_render(&self.description).filter(|_| earlier_errors == 0)
        else {
            let text = truncate::chars(&attempt.plain_message(), MAX_DESCRIPTION_CHARS);
            return Ok(Some(FieldValue::Plain(document(&text))));
        };
        let text = truncate::chars(&text, MAX_DESCRIPTION_CHARS);
        if text.trim().is_empty() {
            return Ok(None);
        }
        let raw = serde_json::from_str::<Box<RawValue>>(text.trim()).map_err(|error| {
            Failure::permanent(format!("description: invalid JSON for API v3: {error}"))
        })?;
        Ok(Some(FieldValue::Raw(raw)))
    }

    /// Reopens or resolves the issue if its status does not match the group and a transition is
    /// configured.
    async fn transition(&self, attempt: &Attempt, issue: &Issue) -> Result<(), Failure> {
        let Some(status) = issue.fields.as_ref().and_then(|fields| fields.status.as_ref()) else {
            return Ok(());
        };
        let is_done = status.status_category.key == "done";
        let name = match (attempt.is_firing(), is_done) {
            (true, true) => &self.reopen_transition,
            (false, false) => &self.resolve_transition,
            (true, false) | (false, true) => return Ok(()),
        };
        if name.is_empty() {
            return Ok(());
        }
        let url = self.url(&["issue", &issue.key, "transitions"]);
        let response = self.call(attempt, Method::GET, &url, None::<&()>).await?;
        let available: Transitions = decode(&response)?;
        let transition = available
            .transitions
            .into_iter()
            .find(|transition| transition.name == *name)
            .ok_or_else(|| {
                Failure::permanent(format!("can't find transition {name} for issue {}", issue.key))
            })?;
        let body = serde_json::json!({"transition": {"id": transition.id}});
        self.call(attempt, Method::POST, &url, Some(&body)).await.map(|_response| ())
    }

    async fn call<T: Serialize + ?Sized>(
        &self,
        attempt: &Attempt,
        method: Method,
        url: &Url,
        body: Option<&T>,
    ) -> Result<Bytes, Failure> {
        let mut request = match body {
            Some(body) => service::json_request(method, url.as_str(), body)?,
            None => service::request(method, url.as_str(), Bytes::new())?,
        };
        request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers.insert(header::ACCEPT_LANGUAGE, HeaderValue::from_static("en"));
        Ok(self.service.send(attempt, request).await?.body)
    }

    fn url(&self, path: &[&str]) -> Url {
        join_path(&self.api_url, path)
    }
}

impl Notifier for Jira {
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let project = attempt.render_required(&self.project)?;
            let found = self.search(attempt, &project).await;
            let found =
                found.map_err(|failure| failure.prefixed("failed to look up existing issues: "))?;
            let Some(issue) = found else {
                if !attempt.is_firing() {
                    return Ok(Delivered::with_body("no open issue to resolve"));
                }
                let body = Body { fields: self.issue(attempt, project, true)? };
                let created =
                    self.call(attempt, Method::POST, &self.url(&["issue"]), Some(&body)).await;
                let response =
                    created.map_err(|failure| failure.prefixed("failed to create the issue: "))?;
                return Ok(Delivered::with_body(format!(
                    "created: {}",
                    String::from_utf8_lossy(&response)
                )));
            };
            let body = Body { fields: self.issue(attempt, project, false)? };
            let url = self.url(&["issue", &issue.key]);
            let updated = self.call(attempt, Method::PUT, &url, Some(&body)).await;
            let failed = format!("failed to update the issue {}: ", issue.key);
            updated.map_err(|failure| failure.prefixed(&failed))?;
            self.transition(attempt, &issue).await?;
            Ok(Delivered::with_body(format!("updated {}", issue.key)))
        })
    }
}

/// The label that identifies the group's issue.
fn label(attempt: &Attempt) -> String {
    format!("ALERT{{{}}}", attempt.key_hash())
}

fn decode<'a, T: Deserialize<'a>>(response: &'a [u8]) -> Result<T, Failure> {
    serde_json::from_slice(response)
        .map_err(|error| Failure::permanent(format!("unexpected response: {error}")))
}

/// Jira Cloud has its own search endpoint, which exists only in API v3.
fn search_url(api_url: &Url, api_type: &str) -> Url {
    let is_atlassian = api_url.host_str().is_some_and(|host| host.ends_with("atlassian.net"));
    if api_type == "cloud" || (api_type == "auto" && is_atlassian) {
        let mut url = join_path(api_url, &["search", "jql"]);
        let path = url.path().replacen("/rest/api/2/", "/rest/api/3/", 1);
        url.set_path(&path);
        return url;
    }
    join_path(api_url, &["search"])
}

fn join_path(api_url: &Url, path: &[&str]) -> Url {
    let mut url = api_url.clone();
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().extend(path);
    }
    url
}

fn document(text: &str) -> Value {
    serde_json::json!({
        "type": "doc",
        "version": 1,
        "content": [{"type": "codeBlock", "content": [{"type": "text", "text": text}]}],
    })
}

#[derive(Debug, Serialize)]
struct Search {
    fields: [&'static str; 1],
    jql: String,
    #[serde(rename = "maxResults")]
    max_results: u8,
}

#[derive(Debug, Serialize)]
struct Body {
    fields: BTreeMap<String, FieldValue>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum FieldValue {
    Plain(Value),
    /// Rendered JSON, kept raw to preserve its field order.
    Raw(Box<RawValue>),
}

#[derive(Debug, Deserialize)]
struct SearchResults {
    #[serde(default)]
    issues: Vec<Issue>,
}

#[derive(Debug, Deserialize)]
struct Issue {
    key: String,
    fields: Option<IssueFields>,
}

#[derive(Debug, Deserialize)]
struct IssueFields {
    status: Option<Status>,
}

#[derive(Debug, Deserialize)]
struct Status {
    #[serde(rename = "statusCategory")]
    status_category: StatusCategory,
}

#[derive(Debug, Deserialize)]
struct StatusCategory {
    key: String,
}

#[derive(Debug, Deserialize)]
struct Transitions {
    #[serde(default)]
    transitions: Vec<Transition>,
}

#[derive(Debug, Deserialize)]
struct Transition {
    #[serde(default)]
    id: String,
    #[serde(default)]
    name: String,
}

#[cfg(test)]
mod tests;
