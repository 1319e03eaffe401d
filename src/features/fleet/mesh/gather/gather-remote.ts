/**
 * The calling side of a gather whose members are in another process. It opens a *session* there,
 * which holds the gather's state, then sends the calls in batches and polls for their outcomes.
 * `gather-wire.ts` defines the protocol.
 */
import type {
  GatherRequest,
  GatherTarget,
  GatherTargets,
} from '../../../../platform/gather-types.ts';
import { CLEANUP_MS, type Cleanups } from '../cleanups.ts';
import { toRuns, unpackMembers, unpackOutcomes } from './gather-packing.ts';
import type {
  CallOutcome,
  GatherExchange,
  ListedMember,
  OpenedSession,
  PackedOutcome,
  PackedSession,
  SessionAddress,
  SessionRequest,
} from './gather-wire.ts';

const LISTS_KEPT = 32;

/**
 * The member lists of the latest packed sessions, by node and contract. The other side confirms a
 * list by its digest.
 */
const knownLists = new Map<
  string,
  { readonly digest: string; readonly members: readonly ListedMember[] }
>();

/**
 * Opens a session, and returns its members as targets that the gather can call. With a `node`, that
 * node lists only the members that have joined it directly, and not the fleet's agents or the
 * members of other nodes. `ended` is aborted when the gather ends.
 */
export async function remoteTargets(
  exchange: GatherExchange,
  request: GatherRequest,
  node: string | null,
  ended: AbortSignal,
  cleanups: Cleanups,
): Promise<GatherTargets> {
  const isLocal = node !== null;
  const listKey = `${node} ${request.type}`;
  const known = knownLists.get(listKey);
  const packing = { known: known?.digest ?? null };
  const opened = (await exchange(
    { op: 'gather', do: 'open', request, isLocal, packing },
    ended,
  )) as OpenedSession | PackedSession;
  if (opened === null || ended.aborted) return []; // an unused session expires by itself
  const members =
    'members' in opened
      ? opened.members
      : opened.groups === undefined
        ? known!.members
        : unpackMembers(opened.groups);
  if ('digest' in opened) {
    knownLists.delete(listKey);
    if (knownLists.set(listKey, { digest: opened.digest, members }).size > LISTS_KEPT) {
      knownLists.delete(knownLists.keys().next().value!);
    }
  }
  const session = new RemoteSession(exchange, opened.address, 'digest' in opened, ended);
  ended.addEventListener('abort', () => cleanups.add(session.close()));
  const targets = members.map((member, index): GatherTarget => ({
    ...member,
    call: (signal) => session.call(index, signal),
    onInvalid: () => void session.invalid.push(index),
    onCompared:
      request.isCompared === true
        ? (peersSaid) => session.noteComparison(index, peersSaid)
        : undefined,
  }));
  const onVerdict = (reached: boolean): void => void (session.verdict = { reached });
  return Object.assign(targets, { onVerdict }, opened.away && { away: opened.away });
}

class RemoteSession {
  /** The indexes of the members whose answers were invalid. */
  readonly invalid: number[] = [];
  verdict: { readonly reached: boolean } | undefined;
  readonly #agreeing: number[] = [];
  readonly #dissenting: [member: number, peersSaid: string][] = [];
  readonly #exchange: GatherExchange;
  readonly #address: SessionAddress;
  readonly #isPacked: boolean;
  readonly #ended: AbortSignal;
  /** The calls in flight, by call number. */
  readonly #openCalls = new Map<number, PromiseWithResolvers<unknown>>();
  /** The calls (as member indexes) and the aborts (as call numbers) that are not sent yet. */
  #calls: number[] = [];
  #aborts: number[] = [];
  #nextCallNumber = 0;
  #isWriting = false;
  #isReading = false;
  #outcomesRead = 0;

  constructor(
    exchange: GatherExchange,
    address: SessionAddress,
    isPacked: boolean,
    ended: AbortSignal,
  ) {
    this.#isPacked = isPacked;
    this.#exchange = exchange;
    this.#address = address;
    this.#ended = ended;
  }

  call(member: number, signal: AbortSignal): Promise<unknown> {
    const number = this.#nextCallNumber++;
    const call = Promise.withResolvers<unknown>();
    this.#openCalls.set(number, call);
    this.#calls.push(member);
    signal.addEventListener('abort', () => {
      this.#openCalls.delete(number);
      this.#aborts.push(number);
      this.#wake();
    });
    this.#wake();
    return call.promise;
  }

  noteComparison(member: number, peersSaid: string | null): void {
    if (peersSaid === null) this.#agreeing.push(member);
    else this.#dissenting.push([member, peersSaid]);
  }

  close(): Promise<unknown> {
    const compared = {
      agreeing: toRuns(this.#agreeing.toSorted((a, b) => a - b)),
      dissenting: this.#dissenting,
    };
    return this.#request(
      { do: 'close', invalid: this.invalid, compared, ...this.verdict },
      AbortSignal.timeout(CLEANUP_MS),
    );
  }

  #wake(): void {
    if (this.#ended.aborted) return;
    if (!this.#isWriting) void this.#write();
    if (!this.#isReading) void this.#read();
  }

  async #write(): Promise<void> {
    this.#isWriting = true;
    try {
      await Promise.resolve(); // lets the other calls of this tick join the batch
      while (this.#calls.length + this.#aborts.length > 0) {
        const calls = this.#calls;
        const isRuns =
          this.#isPacked && calls.every((member, i) => i === 0 || member > calls[i - 1]!);
        const batch = {
          first: this.#nextCallNumber - calls.length,
          ...(isRuns ? { runs: toRuns(calls) } : { calls }),
          aborts: this.#aborts,
        };
        this.#calls = [];
        this.#aborts = [];
        await this.#request({ do: 'call', ...batch }, this.#ended);
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#isWriting = false;
  }

  async #read(): Promise<void> {
    this.#isReading = true;
    try {
      while (this.#openCalls.size > 0) {
        const read = await this.#request(
          { do: 'read', after: this.#outcomesRead, isPacked: this.#isPacked },
          this.#ended,
        );
        const outcomes = this.#isPacked
          ? unpackOutcomes(read as readonly PackedOutcome[])
          : (read as readonly CallOutcome[]);
        this.#outcomesRead += outcomes.length;
        for (const outcome of outcomes) {
          const call = this.#openCalls.get(outcome.call);
          this.#openCalls.delete(outcome.call);
          if ('error' in outcome) call?.reject(new Error(outcome.error));
          else call?.resolve(outcome.value);
        }
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#isReading = false;
  }

  #fail(error: unknown): void {
    for (const { reject } of this.#openCalls.values()) reject(error);
    this.#openCalls.clear();
  }

  #request(request: SessionRequest, signal: AbortSignal): Promise<unknown> {
    return this.#exchange({ op: 'gather', ...this.#address, ...request }, signal);
  }
}
