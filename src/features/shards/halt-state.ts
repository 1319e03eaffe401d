/**
 * Watches whether a halt covers a shard (a long-lived worker process). The host already stops the handlers of a halted shard.
 * With this file, the shard also stops offering and assigning work. Halts are read from the "halt record", the file `halt.db` in
 * the state directory. All shards of a process share one connection (`HaltRegister`) to each such file.
 */
import { join } from 'node:path';
import { type HaltLog, LEASE_LIFE } from '../../core/protocol/index.ts';
import { pollHaltRecord } from '../../runtime/embedded/halt/poll.ts';
import { HaltRecordError, HaltRegister } from '../../runtime/embedded/halt/register.ts';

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

/**
 * Watches the halts on `scopes` and on `global`. `onChange` is called after every new halt order, whatever its scope. The halt
 * record must exist. Throws `HaltRecordError`.
 */
export function watchHaltState(home: string, scopes: readonly string[], onChange: () => void): HaltState {
  const path = join(home, 'halt.db');
  const known = watched.get(path);
  // Share the existing connection, unless the file has been removed or replaced since it was opened.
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

/**
 * Returns the halt log, or null if it cannot be read. It also returns null if the file mirrors another machine's halts and that
 * machine was last heard from (`heardAgo`) more than a lease period ago.
 */
function readHaltLog(register: HaltRegister): HaltLog | null {
  try {
    const log = register.read();
    return register.heardAgo < LEASE_LIFE ? log : null;
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  }
}
