/**
 * Runs the activities of a host's actors. An activity's *intent* is its stored request. The
 * activity starts only after its intent is durable, and after the policy gate, the halts and the
 * runtime's `permit` callback have allowed it, in that order. Each attempt has exactly one outcome.
 *
 * An `InFlight` tracks one attempt from its intent to its outcome. Its `at` is the activity's name,
 * `<actor>/<key>`. If its `prevented` is set, that outcome is reported and the attempt never
 * starts.
 *
 * A *fence* is a fencing token: an actor raises it to replace an activity under the same key. In a
 * *reload*, the host rebuilds its actors from the store after a failure, while this adapter and its
 * running activities live on.
 */
import { HALT_MODES, type HaltMode, type WorkPhase } from '../protocol/halts/halt-levels.ts';
import {
  assert,
  canonicalJson,
  type Id,
  type Json,
  type Millis,
  HighChurnMap,
  sha256Hex,
} from '../kernel/index.ts';
import { host } from '../contracts/index.ts';
import type { Refusal } from '../protocol/index.ts';
import type { Activity, ActivityRequest, ActivityOutcome } from '../ports/index.ts';
import { approvalText, type Action, type Decision } from '../ports/gate.ts';
import { withActor, withRoom, type WithRoom } from '../ports/stored-names.ts';
import { type Admission, denied } from './admission.ts';
import { type ActivityOrder, type Batch, HOST_RECORD_VERSION } from './batch.ts';
import { canonicalRequest } from './canonical-text.ts';
import { flightKey, type InFlight } from './in-flight.ts';
import type { HostOptions } from './options.ts';

// Running or waiting to start; a further activity is refused as `overloaded`.
export const ACTIVITIES_MAX = 4096;
const TABLE = 'activity';

/** An intent as it is stored. */
export type StoredIntent = WithRoom<ActivityRequest> & { readonly cancelled?: true };

const UNKNOWN: ActivityOutcome = {
  status: 'unknown',
  detail: 'the host stopped while it was running, so its outcome is unknown',
};

const NOT_STARTED: ActivityOutcome = {
  status: 'cancelled',
  detail: 'it was cancelled before it started',
};
const OVERLOADED: ActivityOutcome = {
  status: 'refused',
  refusal: {
    reason: 'overloaded',
    detail: `this host has reached its limit of ${ACTIVITIES_MAX} concurrent activities`,
  },
};

export class EffectAdapter {
  readonly #options: HostOptions;
  readonly #admission: () => Admission;
  readonly #onOutcome: (flight: InFlight, outcome: ActivityOutcome) => void;
  readonly #inFlight = new HighChurnMap<string, InFlight>();
  /**
   * The attempts that are still running, by key and fence. Unlike `#inFlight`, it includes those
   * that no actor waits for any more.
   */
  readonly #running = new HighChurnMap<string, InFlight>();
  /**
   * The activities that were in flight before a reload. `recover` takes back those that have a
   * stored intent.
   */
  readonly #inherited = new Map<string, InFlight>();

  constructor(
    options: HostOptions,
    admission: () => Admission,
    onOutcome: (flight: InFlight, outcome: ActivityOutcome) => void,
  ) {
    this.#options = options;
    this.#admission = admission;
    this.#onOutcome = onOutcome;
  }

  /**
   * Call before a reload. Sets aside the activities in flight, and the `finished` activities whose
   * outcomes were not committed, so that `recover` can continue them.
   */
  suspend(finished: readonly InFlight[]): void {
    for (const flight of [...finished, ...this.#inFlight.values()]) {
      this.#inherited.set(flight.attemptKey, flight);
    }
    this.#inFlight.clear();
  }

  /**
   * After a reload: cancels the activities that have no stored intent, and those that were halted
   * in the meantime.
   */
  resume(): void {
    this.#inherited.clear();
    for (const flight of this.#running.values()) {
      if (this.#inFlight.get(flight.at) !== flight) this.cancel(flight);
    }
    if (this.#options.halt !== undefined) this.cancelHalted();
  }

  /**
   * Before a reload that may take long: cancels everything, so that recovery is the same as after a
   * crash.
   */
  abandon(): void {
    this.cancelAll();
    this.#inherited.clear();
    this.#inFlight.clear();
  }

  /** Throws unless an activity that replaces another under the same key has a higher fence. */
  check(order: ActivityOrder, batch: Batch): void {
    if (order.kind === 'cancel') return;
    const { at } = order;
    const { fence } = order.activity;
    const known = batch.fences?.get(at) ?? this.#inFlight.get(at)?.request.fence;
    assert(
      known === undefined || fence > known,
      `activity ${at} is running with fence ${known}; replacing it needs a higher fence, got ${fence}`,
    );
    batch.fences ??= new Map();
    batch.fences.set(at, fence);
  }

  /** Writes the intents of a batch. Returns what to do once they are durable. */
  writeIntents(batch: Batch, now: Millis, nextId: () => Id): (() => void)[] {
    const actions: (() => void)[] = [];
    for (const order of batch.orders) {
      const { at } = order;
      const current = this.#inFlight.get(at);
      if (order.kind === 'cancel') {
        if (current === undefined) continue;
        current.prevented = NOT_STARTED;
        // Store the cancellation, so that a crash before the outcome does not restart the activity.
        const cancelled = { ...withRoom(current.request), cancelled: true };
        put(batch, at, canonicalJson(cancelled));
        actions.push(() => this.cancel(current));
        continue;
      }

      if (current !== undefined) actions.push(() => this.cancel(current));
      const flight = inFlight(
        at,
        this.#request(order.actor, order.key, order.activity, order.causation),
      );
      this.#track(at, flight);
      put(batch, at, canonicalRequest(flight.request, order.payload));
      // A `pure` activity has no external effect, so it is left out of the ledger.
      if (order.activity.kind !== 'pure') {
        batch.auditText(
          'activity.intent',
          stateText(flight.request, 'intended', null, null),
          nextId(),
          order.causation,
          now,
        );
      }
      actions.push(() => this.#start(flight));
    }

    return actions;
  }

  /** Records an outcome. Returns false if no actor waits for that attempt any more. */
  finish(
    flight: InFlight,
    outcome: ActivityOutcome,
    now: Millis,
    batch: Batch,
    nextId: () => Id,
  ): boolean {
    const { request, at } = flight;
    if (this.#inFlight.get(at) !== flight) return false;

    this.#inFlight.delete(at);
    batch.finished.push(flight);
    batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, TABLE, at, null);
    if (request.kind === 'pure') return true;

    // An outcome's content is stored only in the journal, which is not signed. Its hash goes into
    // the ledger, so that tampering can be detected.
    const { journal } = this.#options;
    const text = journal === undefined ? null : canonicalJson(outcome);
    const digest = text === null ? null : (journal?.digest?.(text) ?? sha256Hex(text));
    batch.auditText(
      'activity.outcome',
      stateText(request, outcome.status, flight.decision, digest),
      nextId(),
      request.causation,
      now,
    );
    return true;
  }

  /**
   * Recovers a stored intent that has no outcome. The first matching case applies:
   * 1. The attempt survived the reload: it continues.
   * 2. Its outcome keeps making the actor throw: the actor gets the refusal from `findFailure`
   *    instead.
   * 3. It is an at-most-once activity (`once`): it gets the outcome `unknown`.
   * 4. It was cancelled: it gets the outcome `cancelled`.
   * 5. Otherwise it runs again, as a new attempt.
   */
  recover(
    { cancelled, ...intent }: StoredIntent,
    findFailure: (flight: InFlight) => Refusal | null,
    batch: Batch,
  ): void {
    const stored = withActor<ActivityRequest>(intent);
    const at = flightKey(stored.actor, stored.key);
    const inherited = this.#inherited.get(attemptKey(at, stored.fence));
    if (inherited?.request.attempt === stored.attempt && findFailure(inherited) === null) {
      this.#inFlight.set(at, inherited);
      if (inherited.outcome !== null) return this.#onOutcome(inherited, inherited.outcome);
      if (cancelled === true) this.cancel(inherited);
      return void batch.after.push({ run: () => this.#start(inherited) });
    }

    const rerun = stored.kind !== 'once';
    const flight = inFlight(at, rerun ? { ...stored, attempt: stored.attempt + 1 } : stored);
    this.#track(at, flight);
    const refusal = findFailure(flight);
    if (refusal !== null) return this.#reportOutcome(flight, { status: 'refused', refusal });

    if (!rerun) {
      this.#reportPosition(stored);
      return this.#reportOutcome(flight, UNKNOWN);
    }
    if (cancelled === true) {
      return this.#reportOutcome(flight, {
        status: 'cancelled',
        detail: 'it was cancelled while the host was down',
      });
    }

    put(batch, at, canonicalJson(withRoom(flight.request)));
    batch.after.push({ run: () => this.#start(flight) });
  }

  #track(at: string, flight: InFlight): void {
    this.#inFlight.set(at, flight);
    if (this.#inFlight.size > ACTIVITIES_MAX) flight.prevented = OVERLOADED;
  }

  /**
   * Reports a safety violation if an interrupted activity has a trading scope (`symbol/…` or
   * `venue/…`), because it may have left an unknown trading position.
   */
  #reportPosition(request: ActivityRequest): void {
    const { actor, key } = request;
    const scopes = this.#admission().scopes(effectScopes(request));
    const scope =
      scopes.find((each) => each.startsWith('symbol/')) ??
      scopes.find((each) => each.startsWith('venue/'));
    if (scope === undefined) return;
    const { host: name, observe } = this.#options;
    const detail = `${actor}/${key} was running when its host died, so its effect on ${scope} is unknown`;
    observe?.({
      kind: 'breach',
      breach: 'unknown-position',
      scope,
      source: `host/${name}`,
      detail,
    });
  }

  cancel(flight: InFlight): void {
    const { actor, key, fence } = flight.request;
    if (flight.started) this.#options.activities.cancel(actor, key, fence);
    else flight.prevented = NOT_STARTED;
  }

  cancelAll(): void {
    for (const flight of [...this.#inherited.values(), ...this.#inFlight.values()]) {
      this.cancel(flight);
    }
  }

  /** The names of the running activities in a halt scope, or of all if it is null. */
  running(scope: string | null): string[] {
    const started = [...this.#inFlight].filter(
      ([, { started: runs, outcome }]) => runs && outcome === null,
    );
    const within = ({ request }: InFlight): boolean =>
      scope === null || this.#admission().scopes(effectScopes(request)).includes(scope);
    return started.flatMap(([name, flight]) => (within(flight) ? [name] : []));
  }

  /** Cancels the running activities that a halt aborts. */
  cancelHalted(): void {
    for (const flight of this.#inFlight.values()) {
      if (!flight.started || flight.outcome !== null) continue;
      if (this.#haltMode(flight.request)?.abortsWork === true) this.cancel(flight);
    }
  }

  #haltMode(request: ActivityRequest): HaltMode | null {
    const { state } = this.#admission().halts.state(
      this.#admission().scopes(effectScopes(request)),
    );
    return state === 'RUNNING' ? null : HALT_MODES[state];
  }

  #request(actor: string, key: string, activity: Activity, causation: Id | null): ActivityRequest {
    const { realm, host: name } = this.#options;
    return {
      ...activity,
      actor,
      key,
      causation,
      idempotencyKey: `${realm}/${name}/${actor}/${key}/${activity.fence}`,
    };
  }

  #start(flight: InFlight): void {
    if (this.#inFlight.get(flight.at) !== flight) return; // it was replaced in the meantime
    if (flight.started || flight.outcome !== null) return;
    if (flight.prevented !== null) return this.#reportOutcome(flight, flight.prevented);

    const attempt = flight.attemptKey;
    // A cancelled attempt with the same key and fence may still be running. This attempt then
    // starts after it, so that the two never overlap.
    const predecessor = this.#running.get(attempt);
    if (predecessor !== undefined) return void (predecessor.successor = flight);

    const authorized = this.#authorize(flight);
    if ('reason' in authorized) {
      const { decision } = flight;
      // A freeze is the halt level that `thaw` lifts.
      const isFrozen =
        authorized.reason === 'halted' && this.#haltMode(flight.request)?.liftedBy === 'thaw';
      return this.#reportOutcome(flight, {
        status: 'refused',
        refusal: authorized,
        ...(decision?.verdict === 'ask' ? { ask: decision.why } : {}),
        ...(isFrozen ? { isFrozen } : {}),
      });
    }

    flight.started = true;
    this.#running.set(attempt, flight);
    this.#options.activities.start(authorized, (outcome) => {
      if (this.#running.get(attempt) === flight) this.#running.delete(attempt);
      this.#reportOutcome(flight, outcome);
      if (flight.successor !== null) this.#start(flight.successor);
    });
  }

  /**
   * Returns a refusal, or the request to run, in which the gate may have lowered (trimmed) amounts.
   * The caller must start it at once, so that no halt can arrive after the check.
   */
  #authorize(flight: InFlight): ActivityRequest | Refusal {
    const { request } = flight;
    let authorized = request;
    const { gate } = this.#options;
    if (gate !== undefined) {
      const action = this.#action(request);
      const decision = this.#admission().decide(action);
      if (decision.id !== '') flight.decision = decision;
      if (decision.verdict === 'deny' || decision.verdict === 'ask') {
        return denied(action, decision);
      }
      // An approval is valid only if it names a decision under the active policy.
      if (decision.id === '' || decision.policy !== gate.policy) {
        return denied(action, {
          ...decision,
          reason: `its approval was not issued under the active policy ${gate.policy}`,
        });
      }
      if (decision.verdict === 'trim') authorized = { ...request, payload: decision.input };
    }

    // Classify the work, because each halt level allows different kinds: `reducing` only winds work
    // down, `continuing` belongs to work that was already accepted, and `new` is the rest.
    const phase: WorkPhase =
      request.reduces === true ? 'reducing' : this.#admission().workPhase(request.actor);
    return (
      this.#admission().haltRefusal(effectScopes(request), phase) ??
      this.#options.permit(authorized) ??
      authorized
    );
  }

  #action(request: ActivityRequest): Action {
    const { realm, host: name, clock } = this.#options;
    return {
      kind: 'effect',
      id: request.idempotencyKey,
      name: request.name,
      principal: `host:${realm}/${name}/${request.actor}`,
      resource: request.key,
      input: request.payload,
      approvals: [],
      at: clock.now(),
      retried: request.attempt > 1,
    };
  }

  #reportOutcome(flight: InFlight, outcome: ActivityOutcome): void {
    if (flight.outcome !== null) return;
    flight.outcome = outcome;
    this.#onOutcome(flight, outcome);
  }
}

function effectScopes({ actor, scopes }: ActivityRequest): string[] {
  return [`room/${actor}`, ...(scopes ?? [])];
}

function inFlight(at: string, request: ActivityRequest): InFlight {
  return {
    request,
    at,
    attemptKey: attemptKey(at, request.fence),
    outcome: null,
    started: false,
    prevented: null,
    decision: null,
    successor: null,
  };
}

function attemptKey(at: string, fence: number): string {
  return `${fence}/${at}`;
}

function put(batch: Batch, at: string, text: string): void {
  batch.putText(host.HOST_ACTOR, HOST_RECORD_VERSION, TABLE, at, text);
}

/**
 * The ledger body of an intent or an outcome as canonical JSON. It is built by hand for speed,
 * because every activity has two such entries.
 */
export function stateText(
  request: ActivityRequest,
  status: string,
  decision: Decision | null,
  outcomeHash: string | null,
): string {
  const text = canonicalJson;
  const trims = decision?.verdict === 'trim' ? (decision.trims ?? []) : [];
  return (
    `{${decision === null ? '' : `"approval":${text(approvalText(decision))},`}"attempt":${text(request.attempt)},` +
    `"fence":${text(request.fence)},"key":${text(request.key)},"name":${text(request.name)},` +
    (outcomeHash === null ? '' : `"outcome":"${outcomeHash}",`) +
    (decision === null ? '' : `"reason":${text(decision.reason)},`) +
    `"room":${text(request.actor)},"status":"${status}"` +
    (trims.length === 0 ? '' : `,"trims":${text(trims.map((trim): Json => ({ ...trim })))}`) +
    (decision === null ? '}' : `,"verdict":"${decision.verdict}"}`)
  );
}
