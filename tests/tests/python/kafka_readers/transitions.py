"""Checks that the stories of failovers make on their own clusters."""

from kafka_readers.wire import LATEST, Connection, connect
from plain.harness import equal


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
