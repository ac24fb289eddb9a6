import asyncio

from aiokafka import AIOKafkaConsumer
from common import OPTIONS, TOPIC, print_batches, stopped


async def main():
    async with AIOKafkaConsumer(TOPIC, **OPTIONS) as consumer:
        while not stopped.is_set():
            print_batches(await consumer.getmany(timeout_ms=1000))


asyncio.run(main())
