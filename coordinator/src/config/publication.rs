//! Says whether a StatusPage is public, for `apply` and for the preview.

use probity_core::resource_key;
use probity_pages::public::Publication;
use probity_proto::ResourceKind;

use super::CoordinatorConfig;

impl CoordinatorConfig {
    pub(crate) fn publication(&self, namespace: &str, name: &str) -> Publication {
        let key = resource_key(ResourceKind::StatusPage.name(), namespace, name);
        match &self.status_page {
            Some(page) if page.served_key() == Some(key) => Publication::Public { url: page.url() },
            Some(_) => Publication::OtherIsPublic,
            None if self.up_contents.is_some() => Publication::NeedsFlag,
            None => Publication::NeedsSetting,
        }
    }
}
