//! A template linked with the templates that it includes, so that rendering looks up no names.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    error::Error,
    syntax::{Definition, Site},
};
use crate::model::quote;

/// A root template, at index 0, and every template that it can reach.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) units: Vec<Unit>,
}

#[derive(Debug)]
pub(super) struct Unit {
    pub(super) definition: Arc<Definition>,
    /// The unit for each of the definition's includes. `None` if no template has that name.
    pub(super) targets: Vec<Option<usize>>,
}

impl Program {
    pub(super) fn link<'d>(
        root: &'d Arc<Definition>,
        lookup: impl Fn(&str) -> Option<&'d Arc<Definition>>,
    ) -> Self {
        let mut reached = vec![root];
        let mut indexes = BTreeMap::from([(&*root.name, 0)]);
        let mut units = Vec::new();
        while let Some(&definition) = reached.get(units.len()) {
            let targets = definition.includes.iter().map(|(name, _)| {
                let target = lookup(name)?;
                Some(*indexes.entry(&target.name).or_insert_with(|| {
                    reached.push(target);
                    reached.len() - 1
                }))
            });
            units.push(Unit { targets: targets.collect(), definition: Arc::clone(definition) });
        }
        Self { units }
    }

    /// Fails if any branch includes a template that is not defined.
    pub(super) fn check(&self) -> Result<(), Error> {
        for unit in &self.units {
            if let Some(include) = unit.targets.iter().position(Option::is_none) {
                return Err(unit.undefined(include));
            }
        }
        Ok(())
    }
}

impl Unit {
    /// An execution error at `site`.
    pub(super) fn error(&self, site: Site, message: String) -> Error {
        self.error_quoting(site, self.definition.source.excerpt(site), message)
    }

    /// The error for an include that has no target.
    pub(super) fn undefined(&self, include: usize) -> Error {
        let (name, site) = &self.definition.includes[include];
        let action = format!("{{{{{}}}}}", self.definition.source.excerpt(*site));
        self.error_quoting(*site, action, format!("template {} not defined", quote(&**name)))
    }

    fn error_quoting(&self, site: Site, node: String, message: String) -> Error {
        let location = self.definition.source.location(site.offset);
        Error::Execute { location, template: quote(&*self.definition.name), node, message }
    }
}
