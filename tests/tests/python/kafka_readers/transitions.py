"""Checks that the stories of failovers and upgrades make on their own clusters."""

from kafka_readers.wire import LATEST, PORT, Connection, connect
from plain.harness import accepts, equal


def check_standby_closes_connections(site):
    """Clients retry after a closed connection, but not after an authentication error."""
    for password in (site.owner, site.owner.replace("iothubowner", "unknown")):
        try:
            raise AssertionError(f"the standby responded with {Connection(site).authenticate(password)}")
        except ConnectionError:
            pass


class GroupAcrossFailover:
    """A group whose one member has committed the end of each partition."""

    def __init__(self, site, name):
        self.client = connect(site)
        self.name, self.cluster_id = name, self.client.metadata().cluster
        self.member = {"member": "first", "epoch": self.client.join_consumer(name, "first").epoch}
        self.committed = self.commit_ends()

    def commit_ends(self):
        self.positions = self.client.offsets(LATEST)
        for partition, offset in self.positions.items():
            equal(self.client.commit(self.name, offset, partition, **self.member), 0)
        return self.positions

    def check(self, site, is_planned):
        """Expects the first commits at the new primary, and that the member can continue from its last ones."""
        client = connect(site)
        equal((client.topic.id, client.metadata().cluster), (self.client.topic.id, self.cluster_id))
        equal(client.committed(self.name), self.committed)
        equal(client.heartbeat(self.name, **self.member).error, 0 if is_planned else 25)
        for partition, offset in self.positions.items():
            equal(client.fetch(offset, partition, wait=100).error, 0)
        if is_planned:
            self.client.expect_close()
            client.heartbeat(self.name, "first", -1)
        else:
            self.check_former_primary(client.offsets(LATEST)[0])
        equal(client.delete(self.name), 0)

    def check_former_primary(self, new_offset):
        """Expects temporary errors for an offset of the new primary, and error 1 for others past the end."""
        equal(self.client.fetch(new_offset).error, 6)
        equal(self.client.commit("strayed", new_offset), 15)
        for offset in (self.positions[0] + 10_000, 2**62):
            equal(self.client.fetch(offset).error, 1)


def has_listener(hub):
    return accepts(hub.nodes[0], PORT)


def enable_listener(hub):
    """Takes effect when the first node restarts."""
    with open(hub.folder / "node-1.toml", "a") as config:
        config.write(f'\n[kafka]\nlisten = ["{hub.nodes[0]}:{PORT}"]\n')


def check_only_groups_await_the_upgrade(hub, body):
    """Returns the connection."""
    assert not accepts(hub.nodes[1], PORT), "an upgrade must open no port"
    client = connect(hub)
    assert any(body in client.fetch(0, partition).records for partition, end in client.offsets(LATEST).items() if end)
    found = client.call("FindCoordinator", group="early", kind=0)
    assert found.error == 15 and "roost cluster upgrade" in found.message, found
    equal((client.commit("early", 0), client.join_consumer("early", "first").error, client.groups()), (15, 15, set()))
    for command in ("kafka group reset early --to latest", "hub set kafka.max_groups=5"):
        assert "roost cluster upgrade" in hub.run(*command.split(), fails=True)
    return client
