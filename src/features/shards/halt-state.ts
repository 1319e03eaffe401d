/**
 * Watches whether a halt covers a shard (a long-lived worker process). The host enforces halts on handlers by itself; this lets
 * the shard also stop offering and assigning work. All shards of a process share one connection to each halt record (`halt.db`).
 */
import { join } from 'node:path';
import { type HaltLog, LEASE_LIFE } from '../../core/protocol/index.ts';
import { pollHaltRecord } from '../../runtime/embedded/halt/poll.ts';
import { HaltRecordError, HaltRegister } from '../../runtime/embedded/index.ts';

const UNREADABLE = -1;

export interface HaltState {
  /** Reads the record now. A record that cannot be read counts as a halt. */
  isHalted(): boolean;
  close(): void;
}

interface Watched {
  readonly register: HaltRegister;
  readonly listeners: Set<() => void>;
  readonly stop: () => void;
}

const watched = new Map<string, Watched>();

/** The record must exist. `onChange` is called after every new order, whatever its scope. Throws `HaltRecordError`. */
export function watchHaltState(home: string, scopes: readonly string[], onChange: () => void): HaltState {
  const path = join(home, 'halt.db');
  const known = watched.get(path);
  const record = known?.register.isInPlace === true ? known : watch(path);
  const { register, listeners, stop } = record;
  const listener = (): void => onChange();
  listeners.add(listener);
  return {
    isHalted: () => readHaltLog(register)?.inForce(['global', ...scopes]).length !== 0,
    close() {
      if (!listeners.delete(listener) || listeners.size > 0) return;
      stop();
      register.close();
      if (watched.get(path) === record) watched.delete(path);
    },
  };
}

function watch(path: string): Watched {
  const register = new HaltRegister({ path });
  const listeners = new Set<() => void>();
  let seen: number | null = null;
  const checkEpoch = (): void => {
    const epoch = readHaltEpoch(register);
    if (epoch === seen) return;
    seen = epoch;
    for (const listener of listeners) listener();
  };
  const stop = pollHaltRecord(path, { register: () => register, polled: (hasNews) => void (hasNews && checkEpoch()) });
  const record = { register, listeners, stop };
  watched.set(path, record);
  return record;
}

function readHaltEpoch(register: HaltRegister): number {
  return readHaltLog(register)?.epoch ?? UNREADABLE;
}

/** Returns the halt log, or null if it cannot be read, or if it mirrors another machine's record and its lease has expired. */
function readHaltLog(register: HaltRegister): HaltLog | null {
  try {
    const log = register.read();
    return register.heardAgo < LEASE_LIFE ? log : null;
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  }
}
