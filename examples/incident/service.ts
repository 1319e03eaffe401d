/**
 * `api-service`: HTTP on loopback with as many workers as it was given. A request that finds none free waits, and is refused when too many
 * wait. A request for workers names their total, so it is safe to repeat. The first argument: workers at the start.
 *
 *   GET /      a request of a customer        GET /state   what it measures itself        POST /workers?count=N   one more, up to N
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface ServiceState {
  readonly workers: number;
  readonly waiting: number;
  /** Requests that came in the last second, refused ones too. */
  readonly perSecond: number;
  /** What a worker takes for one, on average. */
  readonly requestMs: number;
}

const WAITING_MAX = 40;
const free: ChildProcess[] = [];
const waiting: ServerResponse[] = [];
const arrivals: number[] = [];
const starts: Promise<void>[] = [];
let workers = 0;
let done = 0;
let busyMs = 0;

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
    const began = performance.now();
    worker.send(0);
    worker.once('message', () => {
      done += 1;
      busyMs += performance.now() - began;
      free.push(worker);
      response.end('done');
      next();
    });
  }
}

function state(): ServiceState {
  const now = performance.now();
  while (arrivals.length > 0 && arrivals[0]! < now - 1000) arrivals.shift();
  return { workers, waiting: waiting.length, perSecond: arrivals.length, requestMs: done === 0 ? 0 : busyMs / done };
}

const server = createServer((request, response) => {
  const url = new URL(request.url!, 'http://service');
  if (url.pathname === '/state') return void response.end(JSON.stringify(state()));
  if (url.pathname === '/workers') {
    if (Number(url.searchParams.get('count')) > starts.length) starts.push(addWorker());
    return void Promise.all(starts).then(() => response.end(JSON.stringify(state())));
  }
  arrivals.push(performance.now());
  if (waiting.length >= WAITING_MAX) return void response.writeHead(503).end('the queue is full');
  waiting.push(response);
  return next();
});

process.on('disconnect', () => process.exit());
for (let n = Number(process.argv[2]); n > 0; n--) starts.push(addWorker());
await Promise.all(starts);
server.listen(0, '127.0.0.1', () => process.send!((server.address() as AddressInfo).port));
