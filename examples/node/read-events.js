// Prints new events until Ctrl-C. With the argument `earliest` it begins at the oldest one.

const { EventHubConsumerClient, earliestEventPosition, latestEventPosition } = require('@azure/event-hubs');

const group = process.env.CONSUMER_GROUP ?? '$Default';
const client = new EventHubConsumerClient(group, process.env.EVENTS_CONNECTION_STRING ?? '');
const startPosition = process.argv.includes('earliest') ? earliestEventPosition : latestEventPosition;

client.subscribe(
  {
    async processEvents(events, { partitionId }) {
      for (const event of events) {
        const deviceId = event.systemProperties?.['iothub-connection-device-id'];
        console.log(`${partitionId}/${event.sequenceNumber} ${deviceId} ${JSON.stringify(event.body)}`);
      }
    },
    async processError(error) {
      console.error(error);
    },
  },
  { startPosition, maxBatchSize: 100, maxWaitTimeInSeconds: 1 },
);
