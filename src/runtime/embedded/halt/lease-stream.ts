/**
 * Permission leases from the machine that holds the halt record to one that follows it, over any stream: a pipe, `ssh`. The holder
 * says twice a second, and at once when somebody halts, up to which epoch it has just read its record, with the orders that the
 * other side does not have, as they were signed. A follower whose clock is good counts from the time in that word; any other asks,
 * and counts from its question. What it has is in its own halt record, where hosts and wardens look before each effect.
 *
 *   holder   first: who may sign · again and again: { word, orders, signature }
 *   follower first: { session, after, who } · again and again, if its clock is not good enough: { question }
 *            after a halt: { epoch, stopped, left }, so that whoever halts there waits for it and has its names
 *
 * One JSON document a line. The words are signed for this session, so that none can be made or told twice on the way.
 */
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { canonicalJson, fromHex, hex, type Millis, utf8 } from '../../../core/kernel/index.ts';
import {
  authorityProblem,
  type HaltAuthority,
  LEASE_PERIOD,
  LeaseKeeper,
  type LeaseWord,
  type SignedHaltOrder,
  verifyIn,
} from '../../../core/protocol/index.ts';
import type { TwoWay } from '../command-stream.ts';
import type { Operator } from './operator.ts';
import { type HaltAck, type HaltRegister, machineNow, primitives } from './register.ts';

const PROTOCOL = 'skein-lease/1';
const LOOK_MS = 25; // a halt is on its way so soon
const ASK_MS = 50; // how often a follower looks whether a question is due
const PATIENCE_MS = 10_000; // a connection on which nothing comes for so long is given up

/** How a halt ended here. */
export type Halted = Pick<HaltAck, 'stopped' | 'left' | 'scopes'>;

type Asked =
  | { readonly session: string; readonly after: number; readonly who: string }
  | { readonly question: number }
  | ({ readonly epoch: number } & Halted);

interface Said {
  readonly word: LeaseWord & { readonly session: string; readonly question: number | null };
  readonly orders: readonly SignedHaltOrder[];
  readonly publicKey: string;
  readonly signature: string;
}

/** Until the stream ends. Rejects with `HaltRecordError`: who cannot read the record permits nothing. */
export function holdLeases({ readable, writable }: TwoWay, register: HaltRegister, operator: Operator): Promise<void> {
  const { publicKey, key } = operator;
  const lines = createInterface({ input: readable });
  let [session, sent, saidAt, who] = ['', 0, -Infinity, ''];
  const say = (question: number | null): void => {
    const readAt = Date.now();
    const { epoch } = register.read();
    const word = { readAt, epoch, session, question };
    const signature = hex(key.sign('halt-lease', utf8(canonicalJson(word))));
    const orders = register.signed(sent).filter(({ order }) => order.epoch <= epoch); // one that came this moment goes with the next word
    writable.write(`${JSON.stringify({ word, orders, publicKey, signature } satisfies Said)}\n`);
    [sent, saidAt] = [epoch, performance.now()];
  };
  const hear = (line: string): void => {
    const asked = parse(line, 'skein lease follow') as Asked;
    if ('session' in asked) {
      [session, sent, who] = [asked.session, asked.after, asked.who];
      register.enter({ who });
    } else if ('question' in asked) say(asked.question);
    else register.acknowledge({ ...asked, who, at: Date.now(), detail: 'it follows this halt record' });
  };
  const look = (): void => {
    if (session !== '' && (register.read().epoch > sent || performance.now() - saidAt >= LEASE_PERIOD)) say(null);
  };
  let looking: NodeJS.Timeout | undefined;
  return new Promise<void>((resolve, reject) => {
    const guarded = (act: () => void): void => {
      try {
        act();
      } catch (error) {
        reject(error);
      }
    };
    writable.on('error', () => resolve());
    for (const over of [lines, readable]) over.on('close', () => resolve());
    lines.on('line', (line) => guarded(() => hear(line)));
    looking = setInterval(() => guarded(look), LOOK_MS);
    writable.write(`${JSON.stringify({ protocol: PROTOCOL, authority: register.firstAuthority })}\n`);
  }).finally(() => {
    clearInterval(looking);
    lines.close();
    if (who !== '' && register.isOpen) register.leave(who);
  });
}

export interface FollowOptions {
  readonly register: HaltRegister;
  readonly operator: Operator;
  /** How wrong the clocks of the two machines may be against each other; above 250 ms, or not known, every lease is asked for. */
  readonly clockBound: Millis;
  /** By this name it acknowledges there. */
  readonly who: string;
  /** Of a halt by its epoch here; null = not everybody has answered yet. */
  readonly halted: (epoch: number) => Halted | null;
  /** A lease came. */
  readonly onLease: () => void;
}

/** Until the stream ends; rejects with why what came over it cannot be believed. From the first time on, the record follows. */
export async function followLeases({ readable, writable }: TwoWay, options: FollowOptions): Promise<void> {
  const { register, operator, clockBound, who, halted, onLease } = options;
  const session = randomBytes(16).toString('hex');
  const keeper = new LeaseKeeper();
  const send = (value: Asked): void => void writable.write(`${JSON.stringify(value)}\n`);
  let owed: number[] = [];
  const ask = (): void => {
    const question = keeper.ask(clockBound, machineNow());
    if (question !== null) send({ question });
    try {
      owed = owed.filter((epoch) => {
        const here = register.read().hereOf(epoch);
        const answer = here === null ? { stopped: [], left: [] } : halted(here);
        if (answer !== null) send({ epoch, ...answer });
        return answer === null;
      });
    } catch {
      readable.destroy(); // its own record cannot be read: the next connection says why
    }
  };
  writable.on('error', () => {}); // the end of the other direction follows
  const silence = setTimeout(() => readable.destroy(), PATIENCE_MS);
  const lines = createInterface({ input: readable });
  readable.on('close', () => lines.close()); // destroyed, it never says that it ended
  let asking: NodeJS.Timeout | undefined;
  try {
    for await (const line of lines) {
      silence.refresh();
      const said = parse(line, 'skein lease serve') as Said | { readonly protocol: string; readonly authority: HaltAuthority };
      if ('protocol' in said) {
        if (said.protocol !== PROTOCOL) throw new Error(`the other end uses protocol ${said.protocol}, not ${PROTOCOL}`);
        send({ session, after: begin(said.authority, register, operator), who });
        owed = register
          .read()
          .followed!.inForce(null)
          .map(({ order }) => order.epoch); // the last connection may have lost the answer
        asking ??= setInterval(ask, ASK_MS);
        continue;
      }
      const { word } = said;
      take(said, session, register, operator);
      owed.push(...said.orders.flatMap(({ order }) => (order.kind === 'halt' ? [order.epoch] : [])));
      if (word.question === null) keeper.heard(word, clockBound, Date.now(), machineNow());
      else keeper.answered(word.question, word);
      if (keeper.lease === null) continue;
      register.permit(keeper.lease.until);
      onLease();
    }
  } finally {
    clearTimeout(silence);
    clearInterval(asking);
  }
}

function parse(line: string, expected: string): unknown {
  try {
    return JSON.parse(line) as unknown;
  } catch {
    throw new Error(`the other end is not \`${expected}\`; it sent: ${line.slice(0, 200)}`);
  }
}

/** Follows from now on if it did not; answers the last epoch that is known here. */
function begin(authority: HaltAuthority, register: HaltRegister, operator: Operator): number {
  const { followed } = register.read();
  if (followed !== null) return followed.epoch;
  const problem = authorityProblem(authority);
  if (problem !== null) throw new Error(`the followed machine has an invalid operator list: ${problem}`);
  appendFollowed(register, operator, { kind: 'follow', authority });
  return 0;
}

function take({ word, orders, publicKey, signature }: Said, session: string, register: HaltRegister, operator: Operator): void {
  for (const relayed of orders) {
    if (relayed.order.epoch > register.read().followed!.epoch) appendFollowed(register, operator, { kind: 'relay', relayed });
  }
  const { epoch, authority } = register.read().followed!;
  if (word.epoch !== epoch)
    throw new Error(
      `the followed halt record was replaced: it ends at epoch ${word.epoch}, but epoch ${epoch} was already received`,
    );
  const { signers } = authority;
  const [key, proof] = [fromHex(publicKey), fromHex(signature)];
  const known = word.session === session && signers.some((signer) => signer.publicKey === publicKey);
  if (!known || !key || !proof || !verifyIn('halt-lease', utf8(canonicalJson(word)), proof, key, primitives))
    throw new Error('a lease is not signed for this connection by an operator of the followed machine');
}

/** Starts to follow a record, or takes its next order. Throws if that is refused. */
export function appendFollowed(
  register: HaltRegister,
  operator: Operator,
  what:
    | { readonly kind: 'follow'; readonly authority?: HaltAuthority }
    | { readonly kind: 'relay'; readonly relayed: SignedHaltOrder },
): void {
  const plain = { scope: 'global', level: null, names: null, share: 0, by: operator.name, reason: '', at: Date.now() } as const;
  const appended = register.append({ ...plain, ...what }, operator.sign);
  if (!appended.ok) throw new Error(appended.refusal.detail);
}
