"""All stories that need only one node.

Arguments: the `roost` binary, a folder, the node's address, and optionally names of stories.
"""

import os
import sys
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from kafka_readers import groups, hubs, operation, reading, refusals
from kafka_readers.fixture import KafkaHub
from plain.harness import run_stories

if __name__ == "__main__":
    os.environ["ROOST_SESSIONS__RETENTION_INTERVAL"] = "1s"
    os.environ["ROOST_HTTPS__BODY_LIMIT"] = str(len(reading.LARGEST))
    stories = [story for module in (refusals, groups, operation, reading, hubs) for story in module.STORIES]
    with closing(KafkaHub(*sys.argv[1:4], nodes=1)) as hub:
        hub.run("cluster", "key")
        run_stories(hub, stories, reading.IN_TURN + hubs.IN_TURN, sys.argv[4:])
