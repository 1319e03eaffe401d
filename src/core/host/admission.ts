/**
 * The checks that a message must pass. `admit` runs before the message enters the inbox, and `gate`
 * runs just before its actor handles it. A retried dead letter passes the same checks.
 *
 *   signature · contract known · audience · skew, ttl · schema ──▶ inbox ──▶ not expired · halt · gate ──▶ actor
 *
 * A message is *gated* if its contract has `risk: 'gated'`, and then needs an approval from the
 * policy gate. The gate may *trim* a message, which means lowering its amounts to fit a limit.
 */
import { HALT_MODES, type WorkPhase } from '../protocol/halts/halt-levels.ts';
import { canonicalJson, type Millis } from '../kernel/index.ts';
import {
  type Contract,
  type Envelope,
  projectMessage,
  type Refusal,
  withAncestors,
} from '../protocol/index.ts';
import { approvalText, readApproval, type Action, type Decision } from '../ports/gate.ts';
import { Agents } from './agents.ts';
import { SKEW } from './dedupe.ts';
import type { HaltRecords } from './halt-records.ts';
import type { HostOptions } from './options.ts';

/** A contract, and the actor that handles its messages. */
export interface Target {
  readonly contract: Contract;
  readonly actor: string;
  /** The name of the metric for the time from sending a message until its handling is durable. */
  readonly durableMs: string;
}

/**
 * The result of `admit`. If `authentic` is false, the signature check failed, so the sender is
 * unknown and gets no reply.
 */
export type Admitted =
  | { readonly ok: true; readonly envelope: Envelope; readonly actor: string }
  | { readonly ok: false; readonly refusal: Refusal; readonly authentic: boolean };

export type Gated =
  | { readonly ok: true; readonly envelope: Envelope; readonly decision: Decision | null }
  | { readonly ok: false; readonly refusal: Refusal; readonly decision: Decision | null };

/** The parts of a contract that a gate's decision depends on. */
export interface Terms {
  readonly risk: Contract['risk'];
  readonly check: (data: unknown) => boolean;
}

export class Admission {
  readonly #options: HostOptions;
  readonly #targets = new Map<string, Target>();
  /** The last lookup, cached because each message needs its target several times. */
  #lastType = '';
  #lastTarget: Target | undefined = undefined;
  readonly #hostAddress: string;
  readonly #addressPrefix: string;
  /** The halt scopes that cover this whole host. */
  readonly #scopes: readonly string[];
  readonly halts: HaltRecords;
  readonly agents: Agents = new Agents();
  /**
   * The actors whose activities count as new work, which a freeze refuses. Other actors' activities
   * continue work that was already accepted.
   */
  readonly startingWork: Set<string> = new Set();
  readonly #rereadHalts: () => void;

  /**
   * The last argument is called to reread the list of halts when the host finds that it has missed
   * one.
   */
  constructor(options: HostOptions, halts: HaltRecords, rereadHalts: () => void) {
    this.#options = options;
    this.#hostAddress = `host:${options.realm}/${options.host}`;
    this.#addressPrefix = `${this.#hostAddress}/`;
    this.#scopes = withAncestors(['global', `host/${options.host}`, ...(options.scopes ?? [])]);
    this.halts = halts;
    this.#rereadHalts = rereadHalts;
  }

  register(contract: Contract, actor: string): void {
    const durableMs = `skein_host_durable_ms{contract="${contract.type}"}`;
    this.#targets.set(contract.type, { contract, actor, durableMs });
    this.#lastType = '';
    this.#lastTarget = undefined;
  }

  target(type: string): Target | undefined {
    if (type === this.#lastType) return this.#lastTarget;
    this.#lastType = type;
    return (this.#lastTarget = this.#targets.get(type));
  }

  /** Whether this host accepts messages that are addressed to `audience`. */
  hears(audience: string): boolean {
    if (audience === this.#hostAddress || audience.startsWith(this.#addressPrefix)) return true;
    const { hears, directory } = this.#options;
    if (directory !== undefined && audience.startsWith('agent:')) return this.agents.has(audience);
    return hears === undefined ? !audience.startsWith('host:') : hears(audience);
  }

  /**
   * Checks a message on arrival. `signed` is the envelope whose signature is verified:
   * - Normally it is `envelope` itself.
   * - For a retried dead letter it is the original, because the retry has changed the time.
   * - For a message between actors of this host it is null, because there is no signature.
   */
  admit(envelope: Envelope, now: Millis, signed: Envelope | null = envelope): Admitted {
    const signatureRefusal =
      signed === null ? null : (this.#options.verify?.(signed, signed !== envelope) ?? null);
    if (signatureRefusal !== null) {
      return { ok: false, refusal: signatureRefusal, authentic: false };
    }

    const target = this.#targets.get(envelope.type);
    if (target === undefined) {
      return rejected('unknown-contract', `no actor on this host handles ${envelope.type}`);
    }
    // If the sender routed an agent's message to this host (`place`), it is admitted even though
    // the agent may have left. It could be a duplicate of a message that was handled here, so the
    // move is checked only after deduplication.
    if (envelope.place?.host !== this.#hostAddress && !this.hears(envelope.audience)) {
      return rejected(
        'not-for-me',
        `message ${envelope.id} is addressed to ${envelope.audience}, but this host is ${this.#hostAddress}`,
      );
    }

    const timeRefusal = outOfTime(envelope, now);
    if (timeRefusal !== null) return { ok: false, refusal: timeRefusal, authentic: true };
    const { contract, actor } = target;
    if (envelope.ttl < contract.ttlMin || envelope.ttl > contract.ttlMax) {
      return rejected(
        'invalid',
        `the ttl of ${envelope.type} must be ${contract.ttlMin} to ${contract.ttlMax} ms, got ${envelope.ttl}`,
      );
    }

    // The sender used another version of the contract, so convert the data to this host's version.
    if (envelope.dataschema !== contract.hash) {
      if (!/^[0-9a-f]{64}$/.test(envelope.dataschema)) {
        return rejected(
          'invalid',
          `dataschema "${envelope.dataschema.slice(0, 64)}" is not a contract hash`,
        );
      }
      const projected = projectMessage(contract, envelope.data);
      if (projected.ok) {
        return { ok: true, envelope: { ...envelope, data: projected.value }, actor };
      }
      const hashPrefix = envelope.dataschema.slice(0, 12);
      return rejected(
        'invalid',
        `${envelope.type}, sent with contract hash ${hashPrefix}, does not match its contract: ${projected.findings.join('; ')}`,
      );
    }

    if (contract.check(envelope.data)) return { ok: true, envelope, actor };
    return rejected(
      'invalid',
      `${envelope.type} does not match its contract: ${contract.explain(envelope.data).join('; ')}`,
    );
  }

  /**
   * On the receiving side: checks that a gated message carries an approval under the active policy,
   * and asks this host's gate again.
   */
  gate(envelope: Envelope, { risk, check }: Terms, now: Millis, retried: boolean): Gated {
    if (risk !== 'gated') return { ok: true, envelope, decision: null };
    const halted = this.haltRefusal([], 'continuing');
    if (halted !== null) return { ok: false, refusal: halted, decision: null };
    const { gate } = this.#options;
    if (
      gate === undefined ||
      !envelope.approvals.some((text) => readApproval(text)?.policy === gate.policy)
    ) {
      const advice =
        envelope.approvals.length === 0
          ? 'emit it from an agent, so that it passes the policy gate'
          : 'request a new approval';
      const detail =
        gate === undefined
          ? `${envelope.type} requires approval, but this host has no policy gate`
          : `${envelope.type} needs an approval issued under the active policy ${gate.policy}: ${advice}`;
      return { ok: false, refusal: { reason: 'denied', detail }, decision: null };
    }
    return this.#applyDecision(envelope, check, messageAction(envelope, now, retried));
  }

  /**
   * On the sending side: asks the gate about a gated message, and attaches the approval that the
   * receiver requires.
   */
  approve(envelope: Envelope, { risk, check }: Terms, now: Millis, retried: boolean): Gated {
    if (risk !== 'gated') return { ok: true, envelope, decision: null };
    if (this.#options.gate === undefined) {
      const detail = `${envelope.type} cannot be sent: it requires approval, but this host has no policy gate`;
      return { ok: false, refusal: { reason: 'denied', detail }, decision: null };
    }
    const gated = this.#applyDecision(envelope, check, messageAction(envelope, now, retried));
    if (!gated.ok || gated.decision === null) return gated;
    return {
      ...gated,
      envelope: {
        ...gated.envelope,
        approvals: [...envelope.approvals, approvalText(gated.decision)],
      },
    };
  }

  /**
   * Returns the gate's decision. The action is denied if there is no gate, or if the gate throws.
   */
  decide(
    action: Action,
  ):
    | Decision
    | { readonly verdict: 'deny'; readonly id: ''; readonly policy: ''; readonly reason: string } {
    try {
      const { gate } = this.#options;
      if (gate === undefined) return { verdict: 'deny', id: '', policy: '', reason: 'no-gate' };
      return gate.decide(action);
    } catch (error) {
      const reason = `gate-failed: ${error instanceof Error ? error.message.slice(0, 200) : 'it threw'}`;
      return { verdict: 'deny', id: '', policy: '', reason };
    }
  }

  /**
   * Returns the refusal if a halt forbids an effect in these scopes now, and otherwise null.
   * `phase` says whether the effect is new work or continues accepted work.
   *
   * A host needs a short lease to start effects. That lease carries the epoch of the newest halt,
   * so a higher epoch than this host knows means that it has missed a halt.
   */
  haltRefusal(scopes: readonly string[], phase: WorkPhase): Refusal | null {
    const { halt, clock } = this.#options;
    if (halt === undefined) return null;
    const lease = halt.lease();
    if (lease !== null && lease.epoch > this.halts.epoch) this.#rereadHalts();
    return this.halts.refusal(this.scopes(scopes), phase, lease, clock.monotonic());
  }

  /** Whether the activities of an actor count as new work. */
  workPhase(actor: string): WorkPhase {
    return this.startingWork.has(actor) ? 'new' : 'continuing';
  }

  /**
   * Returns the refusal for new work if the host is frozen, and otherwise null. A freeze is the
   * halt level that `thaw` lifts.
   */
  frozen(): Refusal | null {
    if (this.#options.halt === undefined) return null;
    const { state, record } = this.halts.state(this.scopes([]));
    if (state === 'RUNNING' || record === null || HALT_MODES[state].liftedBy !== 'thaw') {
      return null;
    }
    return { reason: 'halted', detail: `${record.scope} is frozen: no new work starts` };
  }

  /** The given scopes and this host's own, together with all their ancestors. */
  scopes(more: readonly string[]): readonly string[] {
    return more.length === 0 ? this.#scopes : withAncestors([...this.#scopes, ...more]);
  }

  #applyDecision(envelope: Envelope, check: (data: unknown) => boolean, action: Action): Gated {
    const decision = this.decide(action);
    if (decision.verdict === 'deny' || decision.verdict === 'ask') {
      return { ok: false, refusal: denied(action, decision), decision };
    }
    if (decision.verdict === 'allow') return { ok: true, envelope, decision };
    if (check(decision.input)) {
      return { ok: true, envelope: { ...envelope, data: decision.input }, decision };
    }
    const detail = `${envelope.type} does not match its contract after the policy trimmed it (${decision.reason})`;
    return { ok: false, refusal: { reason: 'denied', detail }, decision };
  }
}

function rejected(reason: Refusal['reason'], detail: string): Admitted {
  return { ok: false, refusal: { reason, detail }, authentic: true };
}

export function denied(
  action: Action,
  {
    id,
    policy,
    reason,
    policies = [],
  }: Pick<Decision, 'id' | 'policy' | 'reason'> & { readonly policies?: readonly string[] },
): Refusal {
  const why = policies.length === 0 ? reason : `${reason} by ${policies.join(', ')}`;
  const decision = id === '' ? '' : `, decision ${approvalText({ id, policy })}`;
  // For an effect, the decision's id names the actor.
  const who = action.kind === 'effect' ? '' : ` by ${action.principal}`;
  const hint =
    reason === 'needs-approval' ? '; only messages of a fleet or flow can wait for approval' : '';
  return {
    reason: 'denied',
    detail: `${why}: ${action.name} on ${action.resource}${who}${decision}${hint}`,
  };
}

/** Whether the source is an operator. */
export function isPerson(source: string): boolean {
  return /(?:^operator:|\/operator(?:\/|$))/.test(source);
}

/** What the ledger keeps of a decision, as canonical JSON. */
export function decisionText(action: string, { id, policy, verdict, reason }: Decision): string {
  const text = canonicalJson;
  return `{"action":${text(action)},"decision":${text(id)},"policy":${text(policy)},"reason":${text(reason)},"verdict":"${verdict}"}`;
}

/** The refusal of a message that has expired or is dated in the future, or null. */
export function outOfTime(envelope: Envelope, now: Millis): Refusal | null {
  if (envelope.time > now + SKEW) {
    const detail = `message ${envelope.id} is dated ${envelope.time - now} ms in the future: check the clocks of both hosts`;
    return { reason: 'invalid', detail };
  }
  if (envelope.time + envelope.ttl + SKEW >= now) return null;
  const detail = `message ${envelope.id} expired: it is ${now - envelope.time} ms old and its ttl is ${envelope.ttl} ms`;
  return { reason: 'expired', detail };
}

function messageAction(envelope: Envelope, at: Millis, retried: boolean): Action {
  const { id, type, source, audience, data, approvals, subject } = envelope;
  return {
    kind: 'message',
    id,
    subject,
    name: type,
    principal: source,
    resource: audience,
    input: data,
    approvals,
    at,
    retried,
  };
}
