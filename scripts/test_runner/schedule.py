"""Runs queues of jobs side by side."""

from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field

from job import Job


@dataclass
class Queue:
    """Jobs that start in order, whenever the weights of those that run leave room for the next.

    A job that weighs more than the capacity runs alone.
    """

    waiting: list[Job]
    capacity: float = 1
    running: list[Job] = field(default_factory=list)

    def admit(self) -> list[Job]:
        """Returns the jobs that may start now, and counts them as running."""
        admitted = []
        while self.waiting and self.has_room_for(self.waiting[0]):
            admitted.append(self.waiting.pop(0))
            self.running.append(admitted[-1])
        return admitted

    def has_room_for(self, job: Job) -> bool:
        return not self.running or sum(other.weight for other in self.running) + job.weight <= self.capacity


def run_all(queues: list[Queue]) -> list[Job]:
    """Runs all jobs of the queues, and returns them. An interrupt stops them."""
    jobs = [job for queue in queues for job in queue.waiting]
    pool = ThreadPoolExecutor(max(len(jobs), 1))
    started: dict[Future[None], tuple[Queue, Job]] = {}
    try:
        while True:
            started |= {pool.submit(job.run): (queue, job) for queue in queues for job in queue.admit()}
            if not started:
                return jobs
            for future in wait(started, return_when=FIRST_COMPLETED).done:
                future.result()
                queue, job = started.pop(future)
                queue.running.remove(job)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for job in jobs:
            job.stop()
