//! Finds the secrets that the configuration names. They are reserved for the coordinator itself.

use super::CoordinatorConfig;
use crate::secrets::Secrets;

impl CoordinatorConfig {
    /// The secrets of this host.
    pub(crate) fn secrets(&self) -> Secrets {
        let of_heartbeats = self.heartbeats.iter().map(|h| h.url_secret_ref.as_str());
        let of_login = self.openid.as_ref().and_then(|openid| openid.client_secret());
        let of_proxy = self.proxy.iter().flat_map(|p| &p.login).map(|(_, name)| name.as_str());
        let own = of_heartbeats.chain(of_login).chain(of_proxy).map(str::to_owned).collect();
        let secrets = Secrets::new(self.secrets_dir.clone(), own, self.secrets_need_allow)
            .of_member(&self.data_dir);
        if self.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.read_secrets) {
            return secrets.with_kubernetes();
        }
        secrets
    }
}
