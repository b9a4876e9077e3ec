//! Jira: keeps one issue per group, found by a label with the group key's hash. The issue is
//! created when the group fires, and later updated, resolved or reopened.

mod document;

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use url::Url;

use crate::config::alertmanager::JiraConfig;
use crate::model::{FailureReason, ReceiverValue, quote};
use crate::net::Response;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::Field;
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service, join_path};
use crate::notify::structured::Structured;

const SUMMARY_LIMIT: Limit = Limit::Utf16(255);
const LABEL_LIMIT: Limit = Limit::Utf16(255);
const MAX_DESCRIPTION_CHARS: usize = 32_767;
/// How long to wait after a request that may have created an issue. Search results lag behind, so
/// an immediate retry would create a second one.
const INDEX_DELAY: Duration = Duration::from_secs(30);
/// The key in the notification log's receiver data for the ID of the issue that tocsin created.
const ISSUE_ID: &str = "issueId";
/// The values of `X-Seraph-LoginReason` for wrong credentials, and for a locked account.
const FAILED_LOGINS: [&str; 2] = ["AUTHENTICATED_FAILED", "AUTHENTICATION_DENIED"];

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
    /// API v3 expects the description as a JSON document instead of a string.
    is_v3: bool,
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

        let is_v3 = api_url.path().trim_end_matches('/').ends_with("/3");
        let markup = if is_v3 { Markup::Plain } else { Markup::JiraWiki };

        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            search_url: search_url(&api_url, &config.api_type),
            api_url,
            project: build.text("project", &config.project),
            issue_type: build.text("issue_type", &config.issue_type),
            summary: build.text("summary", &config.summary.template),
            updates_summary: config.summary.enable_update.unwrap_or(true),
            description: build.markup("description", &config.description.template, markup),
            is_v3,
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
        if attempt.is_preview() {
            return Ok(None);
        }
        // Jira Cloud can include a new issue that its index does not have yet.
        let is_cloud = self.search_url.path().ends_with("/search/jql");
        let reconcile_issues = created_id(attempt).filter(|_| is_cloud).map(|id| [id]);
        let jql = self.jql(attempt, project);
        let search = Search { fields: ["status"], jql, max_results: 2, reconcile_issues };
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

    /// Builds the request that creates or updates the issue.
    fn issue(&self, attempt: &mut Attempt, project: &str, is_new: bool) -> Result<Body, Failure> {
        // The minimal text must not replace what an issue already says.
        let is_full = !attempt.is_last_resort();
        let mut fields = BTreeMap::new();
        let mut set =
            |name: &str, value: Value| fields.insert(name.to_owned(), FieldValue::Plain(value));
        set("project", serde_json::json!({"key": project}));
        set("issuetype", serde_json::json!({"name": attempt.render_required(&self.issue_type)?}));

        if is_new || (self.updates_summary && is_full) {
            let summary = attempt.render_title_within(&self.summary, SUMMARY_LIMIT);
            let summary = attempt.single_line(&self.summary, summary);
            set("summary", attempt.or_headline(&self.summary, summary).into());
        }

        set("labels", self.labels(attempt).into());
        let priority = attempt.render(&self.priority);
        if !priority.is_empty() {
            set("priority", serde_json::json!({"name": priority}));
        }

        for (name, value) in &self.fields {
            set(name, value.render(attempt));
        }
        if (is_new || (self.updates_description && is_full))
            && let Some(description) = self.description(attempt)
        {
            fields.entry("description".to_owned()).or_insert(description);
        }

        // A project may require any field, so even the last resort omits only those Jira names.
        fields.retain(|name, _| match name.as_str() {
            "project" | "issuetype" | "summary" if is_new => true,
            // A minimal description is better than none.
            "description" if is_new && is_full => true,
            _ => attempt.includes(name, Part::Routing),
        });
        if is_new {
            let key = || FieldValue::Plain(serde_json::json!([label(attempt)]));
            fields.entry("labels".to_owned()).or_insert_with(key);
        }

        Ok(Body { fields })
    }

    /// The sorted labels. Jira rejects one that contains a space.
    fn labels(&self, attempt: &mut Attempt) -> Vec<String> {
        let mut labels = vec![label(attempt)];
        for field in &self.labels {
            let Some(text) = attempt.try_render(field) else { continue };
            let valid = text.trim().replace(char::is_whitespace, "_");
            if valid != text {
                attempt.replaced(field, &text, &valid);
            }
            if !valid.is_empty() {
                labels.push(attempt.truncate(field, valid, LABEL_LIMIT));
            }
        }
        labels.sort_unstable();
        labels
    }

    fn description(&self, attempt: &mut Attempt) -> Option<FieldValue> {
        let text =
            attempt.render_optional_body(&self.description, Limit::Utf16(MAX_DESCRIPTION_CHARS));
        if !self.is_v3 {
            return (!text.is_empty()).then(|| FieldValue::Plain(text.into()));
        }
        let text = text.trim();
        if text.is_empty() {
            return None;
        }
        let json = document::parse(text).unwrap_or_else(|| {
            if text.starts_with('{') {
                attempt
                    .repaired(&self.description, "is not a valid JSON document; sent it as text");
            }
            document::of_text(text)
        });
        attempt.limit_size(json.encode_utf16().count(), MAX_DESCRIPTION_CHARS);
        RawValue::from_string(json).ok().map(FieldValue::Raw)
    }

    async fn create(&self, attempt: &mut Attempt, project: &str) -> Result<Delivered, Failure> {
        let body = attempt.fit(|attempt| self.issue(attempt, project, true))?;
        let created = self.call(attempt, Method::POST, &self.url(&["issue"]), Some(&body)).await;
        let response = created.map_err(|failure| {
            let retry_after = failure.retry_after.max(failure.unconfirmed.then_some(INDEX_DELAY));
            Failure { retry_after, ..failure.prefixed("failed to create the issue: ") }
        })?;
        let created: Value = serde_json::from_slice(&response).unwrap_or_default();
        let id = created.get("id").and_then(Value::as_str);
        let receiver_data =
            id.map(|id| [(ISSUE_ID.to_owned(), ReceiverValue::Text(id.to_owned()))].into());
        let body = format!("created: {}", String::from_utf8_lossy(&response));
        Ok(Delivered { receiver_data, ..Delivered::with_body(body) })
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

        let response = self.service.send(attempt, request).await?;
        check_login(&response)?;
        Ok(response.body)
    }

    fn url(&self, path: &[&str]) -> Url {
        join_path(&self.api_url, path)
    }
}

impl Notifier for Jira {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let project = attempt.render_required(&self.project)?;
        let found = self.search(attempt, &project).await;
        let found = found.map_err(|failure| {
            failure.prefixed("failed to look up existing issues: ").without_last_resort()
        })?;
        let Some(issue) = found else {
            if !attempt.is_firing() {
                return Ok(Delivered::with_body("no open issue to resolve"));
            }
            return self.create(attempt, &project).await;
        };
        let body = attempt.fit(|attempt| self.issue(attempt, &project, false))?;
        let url = self.url(&["issue", &issue.key]);
        let updated = self.call(attempt, Method::PUT, &url, Some(&body)).await;
        let failed = format!("failed to update the issue {}: ", issue.key);
        updated.map_err(|failure| failure.prefixed(&failed))?;
        self.transition(attempt, &issue).await.map_err(Failure::without_last_resort)?;
        Ok(Delivered::with_body(format!("updated {}", issue.key)))
    }
}

/// Jira treats a request with an expired token as anonymous, and reports that only in a header. Its
/// search then returns 200 and no issues, as if there were nothing to resolve.
fn check_login(response: &Response) -> Result<(), Failure> {
    let values = response.headers.get_all("x-seraph-loginreason").iter();
    let mut reasons = values.filter_map(|value| value.to_str().ok()).flat_map(|it| it.split(','));
    match reasons.find(|reason| FAILED_LOGINS.contains(&reason.trim())) {
        Some(reason) => {
            let error = format!("Jira rejected the login ({}); renew the API token", reason.trim());
            Err(Failure::permanent(error).with_reason(FailureReason::AuthError))
        }
        None => Ok(()),
    }
}

/// The label that identifies the group's issue.
fn label(attempt: &Attempt) -> String {
    format!("ALERT{{{}}}", attempt.key_hash())
}

/// The ID of the issue that an earlier notification of the group created.
fn created_id(attempt: &Attempt) -> Option<u64> {
    match attempt.notification().receiver_data.as_ref()?.get(ISSUE_ID)? {
        ReceiverValue::Text(id) => id.parse().ok(),
        _ => None,
    }
}

fn decode<'a, T: Deserialize<'a>>(response: &'a [u8]) -> Result<T, Failure> {
    serde_json::from_slice(response)
        .map_err(|error| Failure::retryable(format!("unexpected response: {error}")))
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

#[derive(Debug, Serialize)]
struct Search {
    fields: [&'static str; 1],
    jql: String,
    #[serde(rename = "maxResults")]
    max_results: u8,
    #[serde(rename = "reconcileIssues", skip_serializing_if = "Option::is_none")]
    reconcile_issues: Option<[u64; 1]>,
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
