//! Decides whether the client of a loopback connection has the server's own rights on this host.
//!
//! A server without a login has no other identity of its clients. It trusts its own user, root, and
//! the group of the package, who can all read its secrets on disk.

use std::sync::LazyLock;

use nix::unistd::{Group, Uid, User, getegid, geteuid};
use tokio::net::TcpStream;

/// The group as which the package's services run.
const PACKAGE_GROUP: &str = "probity";

/// The user behind a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalUser {
    /// The server's user, root, or a member of the package's group.
    Trusted,
    /// Another user, or the server does not know the user.
    Other,
}

impl LocalUser {
    pub(crate) async fn of(stream: &TcpStream) -> LocalUser {
        let (Ok(client), Ok(server)) = (stream.peer_addr(), stream.local_addr()) else {
            return LocalUser::Other;
        };
        let look = move || probity_os::socket_owner(client, server).is_some_and(is_trusted);
        let was_trusted = tokio::task::spawn_blocking(look).await.unwrap_or(false);
        // After a reset, another user's connection can have the same addresses.
        let is_connected = stream.peer_addr().is_ok();
        if was_trusted && is_connected { LocalUser::Trusted } else { LocalUser::Other }
    }
}

/// The name of the group whose members are trusted. `None` if the server runs as another group.
pub fn trusted_group() -> Option<&'static str> {
    static IS_PACKAGE: LazyLock<bool> = LazyLock::new(|| package_group().is_some());
    if *IS_PACKAGE { Some(PACKAGE_GROUP) } else { None }
}

fn is_trusted(uid: u32) -> bool {
    let uid = Uid::from_raw(uid);
    uid.is_root() || uid == geteuid() || is_in_package_group(uid)
}

/// The server's group, if it is the package's. Any other group, such as `users`, gives no rights.
fn package_group() -> Option<Group> {
    Group::from_gid(getegid()).ok()?.filter(|group| group.name == PACKAGE_GROUP)
}

fn is_in_package_group(uid: Uid) -> bool {
    let (Some(group), Ok(Some(user))) = (package_group(), User::from_uid(uid)) else {
        return false;
    };
    user.gid == group.gid || group.mem.contains(&user.name)
}
