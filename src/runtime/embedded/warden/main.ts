/**
 * The warden's process: starts programs for one host and ends them all when that host goes, asks, or hangs.
 * It holds no state worth keeping: the record of groups is enough for its successor. It never outlives its host by more than the kill.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { createServer, Socket } from 'node:net';
import { dirname } from 'node:path';
import { abortsWork } from '../../../core/protocol/halt-levels.ts';
import { withAncestors } from '../../../core/protocol/halt-order.ts';
import { type HaltNotice, type HaltWatch, type HaltWatchSettings, watchHalts } from '../halt/watch.ts';
import { begin, closeShellPool, type Execution } from './execution.ts';
import { AllowanceWatch } from './allowances.ts';
import { killMarked, lowerPriority, usesOf } from './process-table.ts';
import { cleanUp, openRecord } from './record.ts';
import { bytesFrames, FRAME, frameReader, jsonFrame, type ToHost, type ToWarden, type WardenStatus } from './wire.ts';

export interface WardenSettings {
  readonly run: string;
  readonly record: string;
  readonly socket: string;
  readonly graceMs: number;
  readonly halted: boolean;
  /** The halt record of the repository; without one only the control socket and the host halt. */
  readonly halt?: HaltWatchSettings;
}

const REQUEST_BYTES_MAX = 4_096; // of one line on the control socket: two verbs exist
const settings = JSON.parse(process.argv[2]!) as WardenSettings;
const token = randomBytes(6).toString('hex'); // execution ids are unique across hosts, runs and restarts: a marker names one of them
const host = new Socket({ fd: 3 });
const executions = new Map<number, Execution>();
const allowances = new AllowanceWatch();
let halted = settings.halted;
let haltedBy = 'halted: resume the run to start it again';
let watch: HaltWatch | null = null;
/** Halts of a part of what runs here, by their id. */
const held = new Map<string, { readonly scope: string; readonly why: string }>();
let closing = false;
/** Of the socket that this warden made. */
let inode: number | null = null;
lowerPriority(0); // behind the host, whose loop must turn while programs print; before those programs, which it must be able to stop

const tell = (message: ToHost): void => void (host.writable && host.write(jsonFrame(message)));

function inodeOf(path: string): number | null {
  return statSync(path, { throwIfNoEntry: false })?.ino ?? null;
}

function interruptAll(error: string): Promise<unknown> {
  return Promise.all([...executions.values()].map((execution) => execution.interrupt(error)));
}

/** The halt record has been unreadable for as long as a halt may take, so nothing gets more time. */
function haltBlind(why: string): void {
  for (const execution of executions.values()) execution.kill('cancelled', why, true);
  halt(why);
}

function halt(why: string = haltedBy): number {
  halted = true;
  haltedBy = why;
  const killed = executions.size;
  void interruptAll(why);
  tell({ verb: 'halted', killed, why });
  return killed;
}

/** By the record: the names are of whole groups, so that one whose leader died and left somebody behind is not called stopped. */
function haltByRecord({ id, level, scope, by, reason, whole }: HaltNotice): string[] {
  if (!abortsWork({ level })) return []; // work in hand finishes; the host starts nothing new
  const why = `${id} (${level} ${scope}) by ${by}: ${reason}`;
  const hit = [...executions.values()].filter(({ request }) => whole || withAncestors(request.scopes ?? []).includes(scope));
  const names = hit.map(nameOf);
  if (whole) halt(why);
  else {
    held.set(id, { scope, why });
    for (const execution of hit) void execution.interrupt(why);
  }
  return names;
}

/** Why this may not start; null = it may. */
function haltOf(scopes: readonly string[]): string | null {
  if (held.size > 0) watch?.look();
  if (halted) return haltedBy;
  const all = withAncestors(scopes);
  for (const { scope, why } of held.values()) if (all.includes(scope)) return why;
  return null;
}

function nameOf({ request, execution }: Execution): string {
  return `${request.label} (${execution})`;
}

/** The host is gone or wants none of this any more. */
function leave(): void {
  if (closing) return;
  closing = true;
  const marks = new Set([...executions.values()].map((execution) => execution.execution));
  const interrupted = interruptAll('the host process has exited');
  if (inode !== null && inodeOf(settings.socket) === inode) rmSync(settings.socket, { force: true }); // else it is a successor's
  rmSync(pipes, { recursive: true, force: true });
  const ended = marks.size > 0 ? interrupted.then(() => killMarked(marks)) : Promise.resolve();
  void Promise.allSettled([ended, watch?.close(), closeShellPool()]).then(() => {
    try {
      for (const execution of executions.values()) execution.abandon();
    } finally {
      process.exit(0);
    }
  });
}

async function status(): Promise<WardenStatus> {
  const all = [...executions.values()].filter((execution) => execution.start !== '');
  const uses = await usesOf(all);
  return {
    pid: process.pid,
    run: settings.run,
    halted,
    processes: all.map((execution) => ({
      pid: execution.pid,
      start: execution.start,
      execution: execution.execution,
      label: execution.request.label,
      command: execution.request.argv.join(' '),
      runningMs: execution.runningMs,
      rssBytes: uses.get(execution.pid)?.memory ?? 0,
    })),
  };
}

const pipes = `${settings.record}.pipes`;
rmSync(pipes, { recursive: true, force: true }); // of a warden that was killed
mkdirSync(pipes, { recursive: true, mode: 0o700 });

const record = await (async () => {
  const cleaned = await cleanUp(settings.record);
  const opened = openRecord(settings.record);
  return Object.assign(opened, { cleaned });
})();

function onRequest(message: ToWarden): void {
  switch (message.verb) {
    case 'start': {
      const { id } = message;
      const refusal = haltOf(message.scopes ?? []);
      if (refusal !== null) {
        tell({
          verb: 'ended',
          id,
          ending: {
            ended: 'not-started',
            exitCode: null,
            signalName: null,
            truncated: false,
            durationMs: 0,
            error: refusal,
            retryable: true,
          },
        });
        return;
      }
      executions.set(
        id,
        begin(message, {
          run: settings.run,
          execution: `${token}-${id}`,
          record,
          pipes,
          graceMs: settings.graceMs,
          allowances,
          started: () =>
            new Promise(
              (resolve, reject) =>
                void host.write(jsonFrame({ verb: 'started', id }), (error) => (error ? reject(error) : resolve())),
            ),
          live: (kind, chunk) => {
            for (const part of bytesFrames(kind, id, chunk)) host.write(part);
          },
          ended: (ending, stdout, stderr) => {
            executions.delete(id);
            if (!host.writable) return;
            for (const part of bytesFrames(FRAME.stdout, id, stdout)) host.write(part);
            for (const part of bytesFrames(FRAME.stderr, id, stderr)) host.write(part);
            tell({ verb: 'ended', id, ending });
          },
        }),
      );
      return;
    }
    case 'cancel':
      watch?.look(); // the host may have seen a halt first: then what it ends is named in the answer to that halt
      return executions.get(message.id)?.stop('cancelled');
    case 'credit':
      return executions.get(message.id)?.credit(message.bytes);
    case 'status':
      void status().then((value) => tell({ verb: 'answer', request: message.request, value }));
      return;
    case 'halt':
      return tell({ verb: 'answer', request: message.request, value: halt() });
    case 'close':
      return leave();
  }
}

host.on(
  'data',
  frameReader({
    json: (message) => onRequest(message as ToWarden),
    bytes: () => undefined,
  }),
);
host.on('error', leave);
host.on('close', leave);
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(signal, leave);

/** For people and other processes: one JSON line in, one out. It answers while the host's loop hangs. */
const control = createServer((socket) => {
  let text = '';
  socket.on('error', () => undefined);
  socket.on('data', (chunk) => {
    text += chunk.toString();
    if (text.length > REQUEST_BYTES_MAX) socket.destroy();
    else if (text.includes('\n'))
      void answer(text.slice(0, text.indexOf('\n'))).then((value) => socket.end(`${JSON.stringify(value)}\n`));
  });
});

async function answer(line: string): Promise<unknown> {
  let verb: unknown;
  try {
    verb = (JSON.parse(line) as { verb?: unknown }).verb;
  } catch {
    return { ok: false, reason: 'not one line of JSON with a "verb"' };
  }
  if (verb === 'halt') return { ok: true, killed: halt() };
  if (verb === 'status') return { ok: true, ...(await status()) };
  return { ok: false, reason: `unknown command ${JSON.stringify(verb)}: expected "halt" or "status"` };
}

mkdirSync(dirname(settings.socket), { recursive: true, mode: 0o700 });
rmSync(settings.socket, { force: true });
control.listen(settings.socket, () => {
  chmodSync(settings.socket, 0o600);
  inode = inodeOf(settings.socket);
  // Looked before it is ready: what was halted before this moment never starts.
  if (settings.halt !== undefined)
    watch = watchHalts(settings.halt, { halt: haltByRecord, left, over: ({ id }) => held.delete(id), blind: haltBlind });
  tell({ verb: 'ready', cleaned: record.cleaned });
});

function left(names: readonly string[]): string[] {
  const live = new Set([...executions.values()].map(nameOf));
  return names.filter((name) => live.has(name));
}
