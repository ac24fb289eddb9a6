//! What a customer sees of the time before handovers were recorded.

use roost_model::customer::Customers;
use roost_model::{Level, Timestamp};

use super::support::{Replica, id, merge, update_twin};
use crate::UpdateTwin;

fn tag(replica: &mut Replica, name: &str, tags: &str) {
    replica.update_twin(UpdateTwin {
        tags: merge(tags),
        ..update_twin(name)
    });
}

fn since(replica: &Replica, name: &str) -> Timestamp {
    let (customers, device) = (Customers::new(["b".to_owned()]).unwrap(), id(name).device);
    let own = replica.reader().own_devices(&customers, &[]).unwrap();
    own[&device].since
}

#[test]
fn the_history_from_before_the_upgrade_is_hidden_until_the_operator_sets_a_time() {
    let mut replica = Replica::new();
    (replica.level, replica.now) = (Level::V0_7, Timestamp(1000));
    replica.create("old");
    tag(&mut replica, "old", r#"{"customer": "a"}"#);
    tag(&mut replica, "old", r#"{"customer": "b"}"#);
    assert_eq!(since(&replica, "old"), Timestamp::MAX);

    (replica.level, replica.now) = (Level::V0_8, Timestamp(4999));
    replica.create("new");
    tag(&mut replica, "new", r#"{"customer": "b"}"#);
    assert_eq!(since(&replica, "old"), Timestamp(5000));
    assert_eq!(since(&replica, "new"), Timestamp::NEVER);

    tag(
        &mut replica,
        "old",
        r#"{"customerSince": "1970-01-01T00:00:02Z"}"#,
    );
    assert_eq!(since(&replica, "old"), Timestamp(2000));
}
