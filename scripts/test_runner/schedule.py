"""Runs queues of jobs side by side."""

import time
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field

from job import Job

# Seconds without output after which the progress is printed.
PROGRESS_INTERVAL = 30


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


def progress(queues: list[Queue], total: int, seconds: float) -> str:
    done = total - sum(len(queue.waiting) + len(queue.running) for queue in queues)
    running = ", ".join(job.progress() for queue in queues for job in queue.running)
    return f"...    {seconds:5.0f} s  {done} of {total} steps done; running {running}"


def run_all(queues: list[Queue]) -> list[Job]:
    """Runs all jobs of the queues, and returns them. An interrupt stops them."""
    jobs = [job for queue in queues for job in queue.waiting]
    pool = ThreadPoolExecutor(max(len(jobs), 1))
    started: dict[Future[None], tuple[Queue, Job]] = {}
    began = time.monotonic()
    try:
        while True:
            started |= {pool.submit(job.run): (queue, job) for queue in queues for job in queue.admit()}
            if not started:
                return jobs
            ended = wait(started, PROGRESS_INTERVAL, FIRST_COMPLETED).done
            if not ended:
                print(progress(queues, len(jobs), time.monotonic() - began), flush=True)
            for future in ended:
                future.result()
                queue, job = started.pop(future)
                queue.running.remove(job)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for job in jobs:
            job.stop()
