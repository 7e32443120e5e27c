//! When the warning about an expiring credential begins and ends.

use probity_core::expiry::{self, Watch};
use probity_proto::times::DAY_US as DAY;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::{HOUR, START, World};
use crate::invitations::revocation;

/// Creates a token. One for enrolment is a pool.
fn create(world: &mut World, id: &str, kind: TokenUse, days: i64) -> ExpiringCredential {
    let pool = Invitation { pool: 2, ..Invitation::default() };
    let token = Some(TokenRecord {
        id: id.to_owned(),
        hash: vec![7; 32],
        r#use: kind.into(),
        name: "anna".to_owned(),
        invitation: (kind == TokenUse::Enrol).then_some(pool),
        ..TokenRecord::default()
    });
    world.apply(Op::CreateToken(CreateToken { token, valid_us: (days * DAY) as u64 }));
    expiry::of_token(world.state.tokens.get(id).expect(id), world.state.calendar()).expect(id)
}

fn expiring(watch: &mut Watch, world: &World, day: i64) -> Vec<ExpiringCredential> {
    let member = world.state.members.iter().next().map_or(0, |member| member.id);
    watch.expiring(&world.state, member, START + day * DAY + HOUR)
}

#[test]
fn token_is_reported_while_it_is_used_near_its_expiry() {
    for (days, used, today, count) in
        [(90, 60, 60, 0), (90, 70, 70, 1), (90, 70, 86, 0), (90, 89, 95, 1), (7, 6, 6, 0)]
    {
        let mut world = World::new();
        let mut watch = Watch::default();

        watch.on_use(&create(&mut world, "t-1", TokenUse::Login, days), START + used * DAY);

        assert_eq!(expiring(&mut watch, &world, today).len(), count, "{days} {used} {today}");
    }
}

#[test]
fn warning_survives_a_restart_and_ends_with_a_revocation() {
    for what in ["t-1", "anna"] {
        let mut world = World::new();
        let mut watch = Watch::default();
        watch.on_use(&create(&mut world, "t-1", TokenUse::Login, 90), START + 80 * DAY);
        let mut restarted = Watch::default();
        restarted.resume(expiring(&mut watch, &world, 80));
        assert_eq!(expiring(&mut restarted, &world, 81).len(), 1);

        world.apply(revocation(what, ""));

        assert_eq!(expiring(&mut restarted, &world, 81).len(), 0, "{what}");
    }
}

#[test]
fn new_token_ends_the_warning_only_when_it_is_used() {
    let mut world = World::new();
    let mut watch = Watch::default();
    watch.on_use(&create(&mut world, "t-1", TokenUse::Read, 90), START + 80 * DAY);
    let new = create(&mut world, "t-2", TokenUse::Read, 200);
    assert_eq!(expiring(&mut watch, &world, 80).len(), 1);

    watch.on_use(&new, START + 81 * DAY);

    assert_eq!(expiring(&mut watch, &world, 81).len(), 0);
}

#[test]
fn renewal_ends_the_warning_unless_a_stored_copy_keeps_returning() {
    let world = World::new();
    let mut watch = Watch::default();
    let certificate = ExpiringCredential {
        id: "5f".to_owned(),
        starts_at_us: START,
        ends_at_us: START + 365 * DAY,
        ..Default::default()
    };
    for (day, count) in [(340, 0), (341, 0), (342, 1)] {
        watch.on_use(&certificate, START + day * DAY);
        assert_eq!(expiring(&mut watch, &world, day).len(), 1, "{day}");

        watch.on_renewal("5f");

        assert_eq!(expiring(&mut watch, &world, day).len(), count, "{day}");
    }
}

#[test]
fn pool_is_reported_while_it_has_a_prober_and_no_successor() {
    let mut world = World::new();
    let mut watch = Watch::default();
    create(&mut world, "t-1", TokenUse::Enrol, 90);
    assert_eq!(expiring(&mut watch, &world, 80).len(), 0);

    world.apply(crate::invitations::recovery("t-1", "vm"));
    world.join("vm", "sin");
    assert_eq!(expiring(&mut watch, &world, 80).len(), 1);

    create(&mut world, "t-2", TokenUse::Enrol, 200);
    assert_eq!(expiring(&mut watch, &world, 80).len(), 0);
}
