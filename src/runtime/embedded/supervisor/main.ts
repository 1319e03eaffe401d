/**
 * The entry point of the process supervisor, which starts programs for one host. Each run of a
 * program is an execution. The supervisor kills all programs when the host exits or asks it to, and
 * on a halt, even if the host hangs.
 *
 * It talks to the host over fd 3 (see `wire.ts`). Its only persistent state is the process record,
 * a file that lists the process groups it started, so that a successor can kill what is left. It
 * exits once its host is gone and the programs are killed.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { createServer, Socket } from 'node:net';
import { dirname } from 'node:path';
import { abortsWork } from '../../../core/protocol/halts/halt-levels.ts';
import { withAncestors } from '../../../core/protocol/halts/halt-order.ts';
import { suspendAwakeClock } from '../awake-clock.ts';
import {
  type HaltNotice,
  type HaltWatch,
  type HaltWatchSettings,
  watchHalts,
} from '../halt/watch.ts';
import { startExecution, closeShellPool, type Execution } from './execution.ts';
import { AllowanceWatch } from './allowances.ts';
import { killMarked, lowerPriority, measureUsage, signalPrograms } from './process-table.ts';
import { cleanUp, openRecord } from './record.ts';
import {
  bytesFrames,
  FRAME,
  frameReader,
  jsonFrame,
  type ToHost,
  type ToSupervisor,
  type SupervisorStatus,
} from './wire.ts';

export interface SupervisorSettings {
  readonly run: string;
  readonly record: string;
  readonly socket: string;
  readonly graceMs: number;
  readonly halted: boolean;
  /**
   * Settings for watching the halt record, the shared file of halt orders. Without it, only the
   * control socket and the host can halt the supervisor.
   */
  readonly halt?: HaltWatchSettings;
}

// Per line on the control socket, which has only two short commands.
const REQUEST_BYTES_MAX = 4_096;
const settings = JSON.parse(process.argv[2]!) as SupervisorSettings;
// A random prefix that makes execution ids unique across hosts, runs and restarts.
const executionIdPrefix = randomBytes(6).toString('hex');
const host = new Socket({ fd: 3 });
const executions = new Map<number, Execution>();
/** Enforces limits on the programs' memory, processes and open files. */
const allowances = new AllowanceWatch();
let halted = settings.halted;
let haltReason = 'halted: resume the run to start it again';
let watch: HaltWatch | null = null;
/** Active halts that cover only some of the programs, by halt id. */
const partialHalts = new Map<string, { readonly scope: string; readonly why: string }>();
let closing = false;
/** While the programs are suspended: the functions that release those which were about to start. */
let heldStarts: (() => void)[] | null = null;
let signalsSent = Promise.resolve();
/** The inode of the control socket that this supervisor created. */
let socketInode: number | null = null;
lowerPriority(0); // below the host, whose event loop must keep running, but above the programs

const sendToHost = (message: ToHost): void =>
  void (host.writable && host.write(jsonFrame(message)));

function readInode(path: string): number | null {
  return statSync(path, { throwIfNoEntry: false })?.ino ?? null;
}

function interruptAll(error: string): Promise<unknown> {
  return Promise.all([...executions.values()].map((execution) => execution.interrupt(error)));
}

/**
 * Called when the halt record has been unreadable for too long. A halt may have been missed and
 * would be overdue by now, so all programs are killed at once, without waiting for anything.
 */
function haltOnUnreadableRecord(why: string): void {
  for (const execution of executions.values()) execution.kill('cancelled', why, true);
  halt(why);
}

/** Kills all programs and refuses new ones. Returns the number of programs that were running. */
function halt(why: string = haltReason): number {
  halted = true;
  haltReason = why;
  const killed = executions.size;
  void interruptAll(why);
  sendToHost({ verb: 'halted', killed, why });
  return killed;
}

/**
 * Applies a halt from the halt record. `whole` means that it covers all of this host's work.
 * Returns the names of the executions that are being killed. The watch passes them to
 * `stillRunning` to learn when their process groups are gone.
 */
function haltByRecord({ id, level, scope, whole }: HaltNotice): string[] {
  // At this level running work may finish, and the host itself starts nothing new.
  if (!abortsWork({ level })) return [];
  const why = `${id} (${level} ${scope})`;
  // `withAncestors` adds the parent scopes, so a halt of `agent/a` also covers `agent/a/b`.
  const affected = [...executions.values()].filter(
    ({ request }) => whole || withAncestors(request.scopes ?? []).includes(scope),
  );
  const names = affected.map(describeExecution);
  if (whole) {
    halt(why);
  } else {
    partialHalts.set(id, { scope, why });
    for (const execution of affected) void execution.interrupt(why);
  }
  return names;
}

/** Returns why a program in these scopes may not start, or null if it may. */
function findHaltReason(scopes: readonly string[]): string | null {
  // Read the halt record again, in case a partial halt has just been lifted.
  if (partialHalts.size > 0) watch?.look();
  if (halted) return haltReason;
  const all = withAncestors(scopes);
  for (const { scope, why } of partialHalts.values()) if (all.includes(scope)) return why;
  return null;
}

function describeExecution({ request, execution }: Execution): string {
  return `${request.label} (${execution})`;
}

function suspend(isSuspended: boolean): void {
  suspendAwakeClock(isSuspended);
  if (!isSuspended) for (const release of heldStarts ?? []) release();
  heldStarts = isSuspended ? (heldStarts ?? []) : null;

  const started = [...executions.values()].filter(({ pid }) => pid !== 0);
  signalsSent = signalsSent.then(() =>
    signalPrograms(started, isSuspended ? 'SIGSTOP' : 'SIGCONT'),
  );
}

/** Kills all programs and exits, because the host has died or asked for it. */
function shutDown(): void {
  if (closing) return;
  closing = true;
  // Every process inherits a mark with its execution's id, by which `killMarked` finds those that
  // left their process group.
  const executionIds = new Set([...executions.values()].map((execution) => execution.execution));
  const interrupted = interruptAll('the host process has exited');
  // Remove the control socket only if it is still ours. A successor may have replaced it.
  if (socketInode !== null && readInode(settings.socket) === socketInode) {
    rmSync(settings.socket, { force: true });
  }
  rmSync(pipes, { recursive: true, force: true });
  const ended =
    executionIds.size > 0 ? interrupted.then(() => killMarked(executionIds)) : Promise.resolve();
  void Promise.allSettled([ended, watch?.close(), closeShellPool()]).then(() => {
    try {
      for (const execution of executions.values()) execution.abandon();
    } finally {
      process.exit(0);
    }
  });
}

async function status(): Promise<SupervisorStatus> {
  const all = [...executions.values()].filter((execution) => execution.start !== '');
  const usageByPid = await measureUsage(all);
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
      rssBytes: usageByPid.get(execution.pid)?.memory ?? 0,
    })),
  };
}

const pipes = `${settings.record}.pipes`;
rmSync(pipes, { recursive: true, force: true }); // left by a killed supervisor
mkdirSync(pipes, { recursive: true, mode: 0o700 });

/**
 * Kill what an earlier supervisor left running (`cleaned` counts it), and then open the process
 * record.
 */
const record = await (async () => {
  const cleaned = await cleanUp(settings.record);
  const opened = openRecord(settings.record);
  return Object.assign(opened, { cleaned });
})();

function onRequest(message: ToSupervisor): void {
  switch (message.verb) {
    case 'start': {
      const { id } = message;
      const refusal = findHaltReason(message.scopes ?? []);
      if (refusal !== null) {
        sendToHost({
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
        startExecution(message, {
          run: settings.run,
          execution: `${executionIdPrefix}-${id}`,
          record,
          pipes,
          graceMs: settings.graceMs,
          allowances,
          started: async () => {
            if (heldStarts !== null) {
              await new Promise<void>((release) => void heldStarts?.push(release));
            }
            await new Promise<void>(
              (resolve, reject) =>
                void host.write(jsonFrame({ verb: 'started', id }), (error) =>
                  error ? reject(error) : resolve(),
                ),
            );
          },
          live: (kind, chunk) => {
            for (const part of bytesFrames(kind, id, chunk)) host.write(part);
          },
          ended: (ending, stdout, stderr) => {
            executions.delete(id);
            if (!host.writable) return;
            for (const part of bytesFrames(FRAME.stdout, id, stdout)) host.write(part);
            for (const part of bytesFrames(FRAME.stderr, id, stderr)) host.write(part);
            sendToHost({ verb: 'ended', id, ending });
          },
        }),
      );
      return;
    }
    case 'cancel':
      // If the host cancels because of a halt, read that halt first, so that its acknowledgement
      // lists this program as stopped.
      watch?.look();
      return executions.get(message.id)?.stop('cancelled');
    case 'credit':
      return executions.get(message.id)?.credit(message.bytes);
    case 'status':
      void status().then((value) =>
        sendToHost({ verb: 'answer', request: message.request, value }),
      );
      return;
    case 'halt':
      return sendToHost({ verb: 'answer', request: message.request, value: halt() });
    case 'suspend':
      return suspend(message.isSuspended);
    case 'close':
      return shutDown();
  }
}

host.on(
  'data',
  frameReader({
    json: (message) => onRequest(message as ToSupervisor),
    bytes: () => undefined,
  }),
);
host.on('error', shutDown);
host.on('close', shutDown);
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(signal, shutDown);

/**
 * The control socket for users and other processes: one JSON line in, one out. It responds even
 * while the host hangs.
 */
const control = createServer((socket) => {
  let text = '';
  socket.on('error', () => undefined);
  socket.on('data', (chunk) => {
    text += chunk.toString();
    if (text.length > REQUEST_BYTES_MAX) {
      socket.destroy();
    } else if (text.includes('\n')) {
      void handleControlRequest(text.slice(0, text.indexOf('\n'))).then((value) =>
        socket.end(`${JSON.stringify(value)}\n`),
      );
    }
  });
});

async function handleControlRequest(line: string): Promise<unknown> {
  let command: unknown;
  try {
    command = (JSON.parse(line) as { verb?: unknown }).verb;
  } catch {
    return { ok: false, reason: 'not one line of JSON with a "verb"' };
  }
  if (command === 'halt') return { ok: true, killed: halt() };
  if (command === 'status') return { ok: true, ...(await status()) };
  return {
    ok: false,
    reason: `unknown command ${JSON.stringify(command)}: expected "halt" or "status"`,
  };
}

mkdirSync(dirname(settings.socket), { recursive: true, mode: 0o700 });
rmSync(settings.socket, { force: true });
control.listen(settings.socket, () => {
  chmodSync(settings.socket, 0o600);
  socketInode = readInode(settings.socket);
  // Read the halt record before reporting ready, so that nothing starts under an existing halt. The
  // watch calls `over` when a halt has ended, and `blind` when it can no longer tell whether there
  // is one.
  if (settings.halt !== undefined) {
    watch = watchHalts(settings.halt, {
      halt: haltByRecord,
      left: stillRunning,
      over: ({ id }) => partialHalts.delete(id),
      blind: haltOnUnreadableRecord,
    });
  }
  sendToHost({ verb: 'ready', cleaned: record.cleaned });
});

function stillRunning(names: readonly string[]): string[] {
  const live = new Set([...executions.values()].map(describeExecution));
  return names.filter((name) => live.has(name));
}
