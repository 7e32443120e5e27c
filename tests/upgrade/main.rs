//! Opens the files that each release wrote, and compares today's answers with those of the release.
//!
//! README.md in this folder describes the fixtures. `run` upgrades whole clusters.

#[path = "../harness/mod.rs"]
mod harness;

mod access;
mod answers;
mod fixture;
mod going_on;

/// Defines the tests of one release.
macro_rules! release {
    ($module:ident, $commit:literal) => {
        mod $module {
            use super::*;

            #[test]
            fn stopped_member_answers_as_before() {
                answers::compare($commit, "member-stopped");
            }

            #[test]
            fn killed_member_answers_as_before() {
                answers::compare($commit, "member-killed");
            }

            #[test]
            fn stopped_servers_go_on() {
                going_on::after_stop($commit);
            }

            #[test]
            fn killed_servers_go_on() {
                going_on::after_kill($commit);
            }

            #[test]
            fn backup_restores() {
                going_on::after_restore($commit);
            }

            #[test]
            fn certificates_tokens_and_contexts_keep_their_rights() {
                access::check($commit);
            }
        }
    };
}

release!(release_4742b6e, "4742b6e");
release!(release_46b040b8, "46b040b8");
release!(release_1382bee7, "1382bee7");
release!(release_35de8dd3, "35de8dd3");
release!(release_c84a47ea, "c84a47ea");
release!(release_b1f8c337, "b1f8c337");
release!(release_6828808a, "6828808a");
release!(release_03790376, "03790376");

#[test]
fn invitation_and_its_prober_keep_their_terms() {
    for commit in ["b1f8c337", "6828808a", "03790376"] {
        access::check_invitation(commit);
    }
}

#[test]
fn revocations_that_were_taken_for_names_take_effect() {
    access::check_misread_revocations("6828808a");
}
