/**
 * The dead letters of a host as a person holds them: read from its store, live or not; handed in again or dropped by the host when
 * it is live: every open host listens on a socket whose name follows from its store. While nobody holds the store a drop is written
 * to it, and a retry is noted: the host hands it in when it opens.
 * Nothing here delivers anything.
 */
import * as host from '../core/contracts/host.ts';
import { canonicalJson } from '../core/kernel/index.ts';
import { StoreError } from '../core/ports/store.ts';
import { readStore } from '../runtime/embedded/store/reading.ts';
import { isSealed } from '../runtime/embedded/store/sealed-store.ts';
import { askHost, changeStored, type HostCommands } from './host-commands.ts';
import type { OpenHost } from './host-handle.ts';
import { refuse } from './problem.ts';
import type { DeadLetterDone, Outcome } from './types.ts';

/** Throws `StoreError` when the store cannot be read. */
export function deadLettersOf(store: string): readonly host.DeadLetter[] {
  const letters = readStore(store, [[host.HOST_ROOM, host.DEAD_TABLE]]).records;
  if (letters.some(({ value }) => isSealed(value)))
    throw new StoreError('failed', 'the dead letters are encrypted: only the program that opens this host has the passphrase');
  return letters.map(({ value }) => JSON.parse(value) as host.DeadLetter).toSorted((a, b) => a.at - b.at);
}

/** Does for an open host what `settleLetter` asks, in this process or another. */
export function letterCommands(say: OpenHost['say']): HostCommands {
  return {
    'dead-letter': async ({ action, key, person, from }) => {
      if (typeof key !== 'string' || (action !== 'retry' && action !== 'drop'))
        return { ok: false, detail: 'dead-letter takes an action, retry or drop, and a key' };
      const subject = typeof person === 'string' ? person : '';
      if (action === 'retry' && typeof from === 'string') await say(host.RestartDead, { key, from }, { priority: 0, subject });
      else await say(action === 'retry' ? host.RetryDead : host.DropDead, { key }, { priority: 0, subject });
      return { ok: true };
    },
  };
}

/** The ledger names `person`, if there is one. `from`: as in `RestartDead`. */
export async function settleLetter(
  at: { readonly run: string; readonly store: string },
  key: string,
  action: 'retry' | 'drop',
  person?: string,
  from?: string,
): Promise<Outcome<DeadLetterDone>> {
  const next = `skein dlq show ${key} --run ${at.run}`;
  const answer = await askHost(at.store, { verb: 'dead-letter', action, key, person: person ?? null, from: from ?? null });
  if (typeof answer !== 'string') {
    if (answer.ok) return { ok: true, value: action === 'retry' ? 'handed-in' : 'dropped' };
    return refuse('refused', answer.detail, [], next);
  }
  const done: DeadLetterDone = action === 'drop' ? 'dropped' : 'noted';
  // Nobody holds the store, or who does hangs: then it says by whom it is held.
  try {
    const isDone = await changeStored(at.store, (records) => {
      const record = records.find((one) => one.room === host.HOST_ROOM && one.table === host.DEAD_TABLE && one.key === key);
      if (record === undefined) return null;
      const { retryFrom: _, ...letter } = JSON.parse(record.value) as host.DeadLetter;
      const value =
        action === 'drop' ? null : canonicalJson({ ...letter, retry: true, ...(from === undefined ? {} : { retryFrom: from }) });
      return {
        write: { ...record, value },
        body: { letter: key, done, by: person ?? 'operator' },
        causation: host.messageIn(letter),
      };
    });
    if (isDone) return { ok: true, value: done };
    return refuse('refused', `dead letter ${key} does not exist: it may already have been retried or dropped`, [], 'skein dlq');
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse('refused', error.message, [], next);
  }
}
