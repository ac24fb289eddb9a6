'use strict';
// The Event Hubs client for Node.js.

const { EventHubConsumerClient, earliestEventPosition } = require('@azure/event-hubs');
const { emit, serve } = require('./adapter');

serve({
  open({ name, connection_string: hub }) {
    const handlers = {
      async processEvents(events, context) {
        for (const event of events) emit('read', name, event.body);
        if (events.length > 0) await context.updateCheckpoint(events.at(-1));
      },
      processError: async (error) => emit('status', name, error),
    };
    new EventHubConsumerClient(name, hub).subscribe(handlers, { startPosition: earliestEventPosition });
  },
});
