/**
 * Lets one machine (the follower) obey the halts of another (the holder), over any stream, such as
 * a pipe or `ssh`. Each machine has a halt record (`register`), its log of signed halt orders. The
 * follower may start effects only while it has a lease: a short-lived permission from the holder.
 *
 * The holder sends a grant twice a second, and immediately after a halt. The grant's `word` is its
 * signed part, which says when the holder read its record and what the latest epoch was. Any orders
 * that the follower lacks are attached. The follower stores orders and leases in its own halt
 * record, which its hosts and supervisors check before each effect.
 *
 * When a lease starts depends on the follower's clock:
 * - If it is synchronized with the holder's, the lease counts from the time in the grant.
 * - Otherwise the follower asks for each lease with a numbered `question`, and the lease counts
 *   from the time of asking.
 *
 * Each line of the stream is one JSON document:
 *
 *   holder     first { protocol, authority }, then repeatedly { word, orders, publicKey, signature }
 *   follower   first { session, after, who }, then { question } if its clock is not synchronized,
 *              and { epoch, stopped, left } to acknowledge each halt
 *
 * `authority` lists the holder's operators, and `after` is the last epoch that the follower already
 * has. `session` is a random id of the connection. Grants are signed together with it, so they
 * cannot be replayed on another connection.
 */
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { canonicalJson, fromHex, hex, type Millis, utf8 } from '../../../core/kernel/index.ts';
import {
  authorityProblem,
  type HaltAuthority,
  LEASE_PERIOD,
  LeaseKeeper,
  type LeaseAnnouncement,
  type SignedHaltOrder,
  verifyInContext,
} from '../../../core/protocol/index.ts';
import type { TwoWayStream } from '../command-stream.ts';
import type { Operator } from './operator.ts';
import { type HaltAck, type HaltRegister, machineNow, haltCrypto } from './register.ts';

const PROTOCOL = 'skein-lease/1';
const POLL_MS = 25; // the longest delay before a new halt is sent
const REQUEST_CHECK_MS = 50; // how often a follower checks whether a lease request is due
const IDLE_TIMEOUT_MS = 10_000; // a connection that is silent for this long is closed

/** The result of a halt on the follower: what has stopped and what is still running. */
export type HaltResult = Pick<HaltAck, 'stopped' | 'left' | 'scopes' | 'caveat'>;

type FollowerMessage =
  | { readonly session: string; readonly after: number; readonly who: string }
  | { readonly question: number }
  | ({ readonly epoch: number } & HaltResult);

interface GrantMessage {
  readonly word: LeaseAnnouncement & { readonly session: string; readonly question: number | null };
  readonly orders: readonly SignedHaltOrder[];
  readonly publicKey: string;
  readonly signature: string;
}

/**
 * Serves leases until the stream ends. Rejects with `HaltRecordError` if the record is unreadable,
 * so leases stop.
 */
export function holdLeases(
  { readable, writable }: TwoWayStream,
  register: HaltRegister,
  operator: Operator,
): Promise<void> {
  const { publicKey, key } = operator;
  const lines = createInterface({ input: readable });
  let session = '';
  let lastSentEpoch = 0;
  let grantedAt = -Infinity;
  let who = '';
  const sendGrant = (question: number | null): void => {
    const readAt = Date.now();
    const { epoch } = register.read();
    const word = { readAt, epoch, session, question };
    const signature = hex(key.sign('halt-lease', utf8(canonicalJson(word))));
    // A newer order goes with the next grant.
    const orders = register.signed(lastSentEpoch).filter(({ order }) => order.epoch <= epoch);
    writable.write(
      `${JSON.stringify({ word, orders, publicKey, signature } satisfies GrantMessage)}\n`,
    );
    lastSentEpoch = epoch;
    grantedAt = performance.now();
  };
  const handleLine = (line: string): void => {
    const message = parse(line, 'skein lease follow') as FollowerMessage;
    if ('session' in message) {
      session = message.session;
      lastSentEpoch = message.after;
      who = message.who;
      // Register the follower, so that halt commands here wait for its acknowledgement.
      register.enter({ who });
    } else if ('question' in message) {
      sendGrant(message.question);
    } else {
      register.acknowledge({
        ...message,
        who,
        at: Date.now(),
        detail: 'it follows this halt record',
      });
    }
  };
  const poll = (): void => {
    if (
      session !== '' &&
      (register.read().epoch > lastSentEpoch || performance.now() - grantedAt >= LEASE_PERIOD)
    ) {
      sendGrant(null);
    }
  };
  let pollTimer: NodeJS.Timeout | undefined;
  return new Promise<void>((resolve, reject) => {
    const guarded = (action: () => void): void => {
      try {
        action();
      } catch (error) {
        reject(error);
      }
    };
    writable.on('error', () => resolve());
    for (const source of [lines, readable]) source.on('close', () => resolve());
    lines.on('line', (line) => guarded(() => handleLine(line)));
    pollTimer = setInterval(() => guarded(poll), POLL_MS);
    writable.write(
      `${JSON.stringify({ protocol: PROTOCOL, authority: register.firstAuthority })}\n`,
    );
  }).finally(() => {
    clearInterval(pollTimer);
    lines.close();
    if (who !== '' && register.isOpen) register.leave(who);
  });
}

export interface FollowOptions {
  readonly register: HaltRegister;
  readonly operator: Operator;
  /**
   * The maximum clock skew between the two machines. If it is above 250 ms or unknown, every lease
   * is requested explicitly.
   */
  readonly clockBound: Millis;
  /** The name under which the follower acknowledges halts in the holder's record. */
  readonly who: string;
  /**
   * Returns the result of a halt, or null while local acknowledgements are outstanding. The
   * argument is the halt's epoch in the follower's own record, which differs from its epoch in the
   * holder's.
   */
  readonly halted: (epoch: number) => HaltResult | null;
  /** Called whenever a lease arrives. */
  readonly onLease: () => void;
}

/**
 * Follows the holder until the stream ends, and rejects if a message cannot be verified. Following
 * is permanent: after the first connection, this machine needs the holder's leases even when this
 * function is not running.
 */
export async function followLeases(
  { readable, writable }: TwoWayStream,
  options: FollowOptions,
): Promise<void> {
  const { register, operator, clockBound, who, halted, onLease } = options;
  const session = randomBytes(16).toString('hex');
  // Computes from the grants when the lease expires.
  const keeper = new LeaseKeeper();
  const send = (value: FollowerMessage): void => void writable.write(`${JSON.stringify(value)}\n`);
  let unacknowledged: number[] = [];
  // Requests a lease if one is due, and sends the acknowledgements that are ready. `hereOf` maps an
  // epoch of the holder to the local one.
  const tick = (): void => {
    const question = keeper.requestIfDue(clockBound, machineNow());
    if (question !== null) send({ question });
    try {
      unacknowledged = unacknowledged.filter((epoch) => {
        const localEpoch = register.read().hereOf(epoch);
        const answer = localEpoch === null ? { stopped: [], left: [] } : halted(localEpoch);
        if (answer !== null) send({ epoch, ...answer });
        return answer === null;
      });
    } catch {
      readable.destroy(); // the local record is unreadable; the next connection reports why
    }
  };
  writable.on('error', () => {}); // the readable side closes next
  const idleTimer = setTimeout(() => readable.destroy(), IDLE_TIMEOUT_MS);
  const lines = createInterface({ input: readable });
  readable.on('close', () => lines.close()); // a destroyed stream never emits `end`
  let tickTimer: NodeJS.Timeout | undefined;
  try {
    for await (const line of lines) {
      idleTimer.refresh();
      const message = parse(line, 'skein lease serve') as
        | GrantMessage
        | { readonly protocol: string; readonly authority: HaltAuthority };
      if ('protocol' in message) {
        if (message.protocol !== PROTOCOL) {
          throw new Error(`the other end uses protocol ${message.protocol}, not ${PROTOCOL}`);
        }
        send({ session, after: startFollowing(message.authority, register, operator), who });
        unacknowledged = register
          .read()
          .followed!.inForce(null)
          .map(({ order }) => order.epoch); // acknowledge again, in case the previous connection lost these
        tickTimer ??= setInterval(tick, REQUEST_CHECK_MS);
        continue;
      }
      const { word } = message;
      applyGrant(message, session, register, operator);
      unacknowledged.push(
        ...message.orders.flatMap(({ order }) => (order.kind === 'halt' ? [order.epoch] : [])),
      );
      if (word.question === null) keeper.onBroadcast(word, clockBound, Date.now(), machineNow());
      else keeper.onReply(word.question, word);
      if (keeper.lease === null) continue;
      // Store the lease, where this machine's hosts and supervisors read it.
      register.permit(keeper.lease.until);
      onLease();
    }
  } finally {
    clearTimeout(idleTimer);
    clearInterval(tickTimer);
  }
}

function parse(line: string, expected: string): unknown {
  try {
    return JSON.parse(line) as unknown;
  } catch {
    throw new Error(`the other end is not \`${expected}\`; it sent: ${line.slice(0, 200)}`);
  }
}

/**
 * Makes the local record follow the holder's, unless it already does. Returns the holder's last
 * epoch that is known locally.
 */
function startFollowing(
  authority: HaltAuthority,
  register: HaltRegister,
  operator: Operator,
): number {
  const { followed } = register.read();
  if (followed !== null) return followed.epoch;
  const problem = authorityProblem(authority);
  if (problem !== null) {
    throw new Error(`the followed machine has an invalid operator list: ${problem}`);
  }
  appendFollowed(register, operator, { kind: 'follow', authority });
  return 0;
}

/** Stores the relayed orders and verifies the grant. Throws if either is invalid. */
function applyGrant(
  { word, orders, publicKey, signature }: GrantMessage,
  session: string,
  register: HaltRegister,
  operator: Operator,
): void {
  for (const relayed of orders) {
    if (relayed.order.epoch > register.read().followed!.epoch) {
      appendFollowed(register, operator, { kind: 'relay', relayed });
    }
  }
  const { epoch, authority } = register.read().followed!;
  if (word.epoch !== epoch) {
    throw new Error(
      `the followed halt record was replaced: it ends at epoch ${word.epoch}, but epoch ${epoch} was already received`,
    );
  }
  const { signers } = authority;
  const key = fromHex(publicKey);
  const proof = fromHex(signature);
  const isTrustedSigner =
    word.session === session && signers.some((signer) => signer.publicKey === publicKey);
  if (
    !isTrustedSigner ||
    !key ||
    !proof ||
    !verifyInContext('halt-lease', utf8(canonicalJson(word)), proof, key, haltCrypto)
  ) {
    throw new Error(
      'a lease is not signed for this connection by an operator of the followed machine',
    );
  }
}

/**
 * Appends an order that starts following another record, or relays that record's next order. Throws
 * if it is rejected.
 */
export function appendFollowed(
  register: HaltRegister,
  operator: Operator,
  what:
    | { readonly kind: 'follow'; readonly authority?: HaltAuthority }
    | { readonly kind: 'relay'; readonly relayed: SignedHaltOrder },
): void {
  // Every order has these fields, but they mean nothing for these two kinds.
  const commonFields = {
    scope: 'global',
    level: null,
    names: null,
    share: 0,
    by: operator.name,
    reason: '',
    at: Date.now(),
  } as const;
  const appended = register.append({ ...commonFields, ...what }, operator.sign);
  if (!appended.ok) throw new Error(appended.refusal.detail);
}
