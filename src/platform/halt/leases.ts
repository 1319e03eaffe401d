/**
 * Halts across machines (`skein lease`). One state directory serves its halt record (`register`,
 * the log of signed halt orders), and other directories follow it. A follower obeys both the served
 * halts and its own. It runs nothing without a fresh lease: a short-lived permission that the
 * serving machine keeps renewing. The transport is a command that the user names, a local directory
 * or NATS; this module opens no port.
 */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { LEASE_LIFE, type Refusal } from '../../core/protocol/index.ts';
import type { HaltResult, TwoWayStream, Operator } from '../../runtime/embedded/index.ts';
import { commandStream } from '../../runtime/embedded/command-stream.ts';
import { followLeases, holdLeases } from '../../runtime/embedded/halt/lease-stream.ts';
import { openOperator } from '../../runtime/embedded/halt/operator.ts';
import { HaltRegister } from '../../runtime/embedded/halt/register.ts';
import { isAlive } from '../../runtime/embedded/process-identity.ts';
import { backoffMs } from '../../core/structures/retry.ts';
import { tallyAcknowledgements, openHome } from './halts.ts';
import type { LeaseConnection, NatsLeases } from './nats-leases.ts';

// The first reconnect delay, an eighth of a lease; it doubles after each failure.
const RECONNECT_MS = 250;
const RECONNECT_MS_MAX = 8000;
// Less than the 5 s that `skein halt` waits, so that the command still learns what did not stop.
const ACK_WAIT_MS = 4000;

export interface OpenedHalts {
  readonly register: HaltRegister;
  readonly own: Operator;
}

/**
 * Opens the halt record and the operator key (`own`) of a state directory, and creates them if
 * necessary. The caller closes the record.
 */
export function openHalts(home: string): OpenedHalts {
  const own = openHome({ home, operatorSeed: join(home, 'operator.seed') });
  return { own, register: new HaltRegister({ path: join(home, 'halt.db'), authority: own.alone }) };
}

/** Serves the halts and leases of a state directory to one follower until the stream ends. */
export async function serveLeases(home: string, stream: TwoWayStream): Promise<void> {
  const { register, own } = openHalts(home);
  try {
    await holdLeases(stream, register, own);
  } finally {
    register.close();
  }
}

/**
 * Opens the NATS transport. In the role `serve`, it grants leases until it is closed, and `onError`
 * receives the reason when a follower loses its connection.
 */
export async function openNatsLeases(
  home: string,
  url: string,
  role: 'serve' | 'follow',
  onError: (detail: string) => void,
): Promise<NatsLeases> {
  const grant = (stream: TwoWayStream): Promise<void> =>
    serveLeases(home, stream).catch((error: Error) => onError(error.message));
  return (await import('./nats-leases.ts')).openLeaseTransport(
    home,
    url,
    role === 'serve' ? grant : null,
  );
}

export interface FollowRequest {
  readonly home: string;
  /**
   * The serving side: a state directory on this machine, a command that uses its stdin and stdout,
   * or another transport.
   */
  readonly place:
    | { readonly home: string }
    | { readonly command: string }
    | { readonly connect: () => LeaseConnection };
  /** The maximum clock skew between the two machines. */
  readonly clockBoundMs: number;
  readonly signal: AbortSignal;
  /** Called with null when leases start to arrive, and with the reason when they stop. */
  readonly onChange: (why: string | null) => void;
}

/**
 * Follows another halt record until `signal` is aborted, and reconnects with backoff whenever the
 * connection ends.
 */
export async function followHalts({
  home,
  place,
  clockBoundMs,
  signal,
  onChange,
}: FollowRequest): Promise<void> {
  const { register, own } = openHalts(home);

  let lastReported: string | null | undefined;
  const report = (why: string | null): void => {
    if (why !== lastReported) onChange(why);
    lastReported = why;
  };

  let why = 'the followed machine did not answer';
  let lastLeaseAt = -Infinity;
  let failures = 0;
  const onLease = (): void => {
    lastLeaseAt = performance.now();
    failures = 0;
    report(null);
  };

  const answerTo = haltAnswers(register);
  // Builds this machine's acknowledgement of a halt, with the scopes of what runs here. Null means
  // that it is not ready yet.
  const acknowledgementFor = (epoch: number): HaltResult | null => {
    const answer = answerTo(epoch);
    if (answer === null) return null;
    const live = register.present().filter(({ process }) => isAlive(process));
    return {
      ...answer,
      scopes: [
        ...new Set(
          live.flatMap(({ scopes, activityScopes = [] }) => [...scopes, ...activityScopes]),
        ),
      ],
    };
  };

  const follow = {
    register,
    operator: own,
    clockBound: clockBoundMs,
    who: `machine ${hostname()} ${home}`,
    halted: acknowledgementFor,
    onLease,
  };

  // Reports an expired lease even if the connection stays open.
  const expiryTimer = setInterval(
    () => lastReported === null && performance.now() - lastLeaseAt >= LEASE_LIFE && report(why),
    RECONNECT_MS,
  );

  try {
    while (!signal.aborted) {
      const { stream, close } =
        'home' in place
          ? connectLocally(place.home)
          : 'connect' in place
            ? place.connect()
            : commandStream(place.command);
      const leave = (): void => void close();
      signal.addEventListener('abort', leave, { once: true });
      const ended = await followLeases(stream, follow).then(
        () => 'the connection ended',
        (error: Error) => error.message,
      );
      signal.removeEventListener('abort', leave);

      why = [ended, await close()].filter((each) => each !== '').join(': ');
      if (lastReported !== null && !signal.aborted) report(why);
      await pause(backoffMs(failures, RECONNECT_MS, RECONNECT_MS_MAX), undefined, { signal }).catch(
        () => {},
      );
      failures += 1;
    }
  } finally {
    clearInterval(expiryTimer);
    register.close();
  }
}

/**
 * Returns a function that reports what the halt with a given epoch (sequence number) stopped on
 * this machine. That function returns null while acknowledgements are outstanding, for at most
 * `ACK_WAIT_MS`.
 */
export function haltAnswers(register: HaltRegister): (epoch: number) => HaltResult | null {
  const firstAskedAt = new Map<number, number>();
  return (epoch) => {
    const halts = register.read().inForce(null);
    const { order, level } = halts.find((one) => one.order.epoch === epoch) ?? {};
    // The halt has already been lifted.
    if (order === undefined || level === undefined) return { stopped: [], left: [] };
    const { scope } = order;
    const acks = register.acknowledged(epoch);
    const { answers, silent } = tallyAcknowledgements(
      register.present(),
      { level, scope },
      acks,
      isAlive,
    );
    const since = firstAskedAt.get(epoch) ?? performance.now();
    firstAskedAt.set(epoch, since);
    if (silent.length > 0 && performance.now() - since < ACK_WAIT_MS) return null;
    const caveat = [...new Set(acks.flatMap((ack) => ack.caveat ?? []))].join('; ');
    const result = {
      stopped: answers.flatMap(({ stopped }) => stopped),
      left: answers.flatMap(({ left }) => left),
    };
    return caveat === '' ? result : { ...result, caveat };
  };
}

/** Whether this state directory follows the halts of another machine. */
export function isFollowing(home: string): boolean {
  const { register } = openHalts(home);
  try {
    return register.read().followed !== null;
  } finally {
    register.close();
  }
}

/**
 * Adds one operator's confirmation that this directory should stop following the other machine. As
 * many operators must confirm as for a resume. `over` is true once the directory no longer follows.
 */
export function endFollowing(
  home: string,
  key: string | null,
): { readonly refusal: Refusal | null; readonly over: boolean } {
  const { register, own } = openHalts(home);
  try {
    const operator = key === null ? own : openOperator(key);
    const commonFields = {
      scope: 'global',
      level: null,
      names: null,
      share: 0,
      by: operator.name,
      reason: '',
      at: Date.now(),
    } as const;
    // A `follow` order that names no signers of another log ends the following.
    const appended = register.append({ ...commonFields, kind: 'follow' }, operator.sign);
    return {
      refusal: appended.ok ? null : appended.refusal,
      over: register.read().followed === null,
    };
  } finally {
    register.close();
  }
}

/** An in-process connection to another state directory on this machine. */
function connectLocally(home: string): LeaseConnection {
  const [here, there] = duplexPair();
  const served = serveLeases(home, { readable: there, writable: there }).then(
    () => '',
    (error: Error) => error.message,
  );
  void served.then(() => there.end());
  return { stream: { readable: here, writable: here }, close: () => (here.end(), served) };
}
