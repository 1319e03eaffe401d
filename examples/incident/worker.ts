/** One worker of the service: a process that does one request at a time, and waits 100 ms for each as one does for a database. */
import { setTimeout as after } from 'node:timers/promises';

const REQUEST_MS = 100; // long enough that queueing decides the latency, even on a busy machine

process.on('message', (request: number) => void after(REQUEST_MS).then(() => process.send!(request)));
process.on('disconnect', () => process.exit());
process.send!('ready');
