/**
 * One worker of the service: a process that does one request at a time, and waits 200 ms for each
 * as one does for a database.
 */
import { setTimeout as after } from 'node:timers/promises';

const REQUEST_MS = 200;

process.on(
  'message',
  (request: number) => void after(REQUEST_MS).then(() => process.send!(request)),
);
process.on('disconnect', () => process.exit());
process.send!('ready');
