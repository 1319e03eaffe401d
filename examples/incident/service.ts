/**
 * `api-service`: HTTP on loopback with as many workers as it was given. A request that finds none
 * free waits, and is refused when too many wait. A request for workers names their total, so it is
 * safe to repeat. The first argument: workers at the start.
 *
 *   GET /?customer=ID   a customer's request      GET /state   its own counts      POST /workers?count=N   one more, up to N
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface ServiceState {
  readonly workers: number;
  readonly waiting: number;
  /** How many different customers have sent a request. */
  readonly customers: number;
}

const WAITING_MAX = 40;
const free: ChildProcess[] = [];
const waiting: ServerResponse[] = [];
const customers = new Set<string | null>();
const starts: Promise<void>[] = [];
let workers = 0;

async function addWorker(): Promise<void> {
  const worker = fork(new URL('worker.ts', import.meta.url));
  await once(worker, 'message');
  workers += 1;
  free.push(worker);
  next();
}

function next(): void {
  while (free.length > 0 && waiting.length > 0) {
    const worker = free.pop()!;
    const response = waiting.shift()!;
    worker.send(0);
    worker.once('message', () => {
      free.push(worker);
      response.end('done');
      next();
    });
  }
}

function state(): ServiceState {
  return { workers, waiting: waiting.length, customers: customers.size };
}

const server = createServer((request, response) => {
  const url = new URL(request.url!, 'http://service');
  if (url.pathname === '/state') return void response.end(JSON.stringify(state()));
  if (url.pathname === '/workers') {
    if (Number(url.searchParams.get('count')) > starts.length) starts.push(addWorker());
    return void Promise.all(starts).then(() => response.end(JSON.stringify(state())));
  }
  customers.add(url.searchParams.get('customer'));
  if (free.length === 0) response.setHeader('queued', 'true');
  if (waiting.length >= WAITING_MAX) return void response.writeHead(503).end('the queue is full');
  waiting.push(response);
  return next();
});
server.keepAliveTimeout = 0; // a stalled client must not find its connection closed

process.on('disconnect', () => process.exit());
for (let n = Number(process.argv[2]); n > 0; n--) starts.push(addWorker());
await Promise.all(starts);
server.listen(0, '127.0.0.1', () => process.send!((server.address() as AddressInfo).port));
