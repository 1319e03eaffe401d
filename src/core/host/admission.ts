/**
 * Who and what comes in: every check of a message before it takes a place in the inbox, cheapest refusals first, and the checks
 * that are asked once more when its turn comes. A dead letter that is handed in again passes the same ones.
 *
 *   contract known · for me · signature · skew, ttl · schema, projected ──▶ inbox ──▶ still alive · halt · gate ──▶ room
 */
import { HALT_MODES, type WorkPhase } from '../protocol/halt-levels.ts';
import { fleet } from '../contracts/index.ts';
import { canonicalJson, type Millis } from '../kernel/index.ts';
import { type Contract, type Envelope, projectMessage, type Refusal, withAncestors } from '../protocol/index.ts';
import { type Action, approvalText, type Decision, readApproval } from '../ports/index.ts';
import { Agents } from './agents.ts';
import { SKEW } from './dedupe.ts';
import type { HaltRecords } from './halt-records.ts';
import type { HostOptions } from './options.ts';

export interface Target {
  readonly contract: Contract;
  readonly room: string;
  /** Its `sender` has to be its source. */
  readonly namesSender: boolean;
  /** Name of what is measured from a message's time until it is durable. */
  readonly durableMs: string;
}

/** `authentic` false: nobody knows who sent it, so nobody is answered. */
export type Admitted =
  | { readonly ok: true; readonly envelope: Envelope; readonly room: string }
  | { readonly ok: false; readonly refusal: Refusal; readonly authentic: boolean };

export type Gated =
  | { readonly ok: true; readonly envelope: Envelope; readonly decision: Decision | null }
  | { readonly ok: false; readonly refusal: Refusal; readonly decision: Decision | null };

/** What of a contract a gate's answer depends on. */
export interface Terms {
  readonly risk: Contract['risk'];
  readonly check: (data: unknown) => boolean;
}

export class Admission {
  readonly #options: HostOptions;
  readonly #targets = new Map<string, Target>();
  /** The type that was asked for last, and its target: each message asks several times. */
  #asked = '';
  #found: Target | undefined = undefined;
  readonly #own: string;
  readonly #within: string;
  /** Of this host: what a halt may name to reach everything here. */
  readonly #scopes: readonly string[];
  readonly halts: HaltRecords;
  readonly agents: Agents = new Agents();
  /** The actors whose activities each begin a piece of work. */
  readonly startingWork: Set<string> = new Set();
  readonly #readAgain: () => void;

  /** `readAgain`: a halt was missed, the record has to be read once more. */
  constructor(options: HostOptions, halts: HaltRecords, readAgain: () => void) {
    this.#options = options;
    this.#own = `host:${options.realm}/${options.host}`;
    this.#within = `${this.#own}/`;
    this.#scopes = withAncestors(['global', `host/${options.host}`, ...(options.scopes ?? [])]);
    this.halts = halts;
    this.#readAgain = readAgain;
  }

  register(contract: Contract, room: string): void {
    const durableMs = `skein_host_durable_ms{contract="${contract.type}"}`;
    this.#targets.set(contract.type, { contract, room, durableMs, namesSender: fleet.NAMES_SENDER.has(contract.type) });
    this.#asked = '';
    this.#found = undefined;
  }

  target(type: string): Target | undefined {
    if (type === this.#asked) return this.#found;
    this.#asked = type;
    return (this.#found = this.#targets.get(type));
  }

  hears(audience: string): boolean {
    if (audience === this.#own || audience.startsWith(this.#within)) return true;
    const { hears, directory } = this.#options;
    if (directory !== undefined && audience.startsWith('agent:')) return this.agents.has(audience);
    return hears === undefined ? !audience.startsWith('host:') : hears(audience);
  }

  /** `signed`: what of it to verify; a retry changed the time, and what a room here said to another was never signed. */
  admit(envelope: Envelope, now: Millis, signed: Envelope | null = envelope): Admitted {
    const verified = signed === null ? null : (this.#options.verify?.(signed, signed !== envelope) ?? null);
    if (verified !== null) return { ok: false, refusal: verified, authentic: false };
    const target = this.#targets.get(envelope.type);
    if (target === undefined) return no('unknown-contract', `no actor on this host handles ${envelope.type}`);
    // One that was here once is answered when its turn comes: what was handled before it left is a duplicate.
    if (envelope.place?.host !== this.#own && !this.hears(envelope.audience)) {
      return no('not-for-me', `message ${envelope.id} is addressed to ${envelope.audience}, but this host is ${this.#own}`);
    }
    const late = outOfTime(envelope, now);
    if (late !== null) return { ok: false, refusal: late, authentic: true };
    const { contract, room, namesSender } = target;
    if (envelope.ttl < contract.ttlMin || envelope.ttl > contract.ttlMax) {
      return no(
        'invalid',
        `the ttl of ${envelope.type} must be ${contract.ttlMin} to ${contract.ttlMax} ms, got ${envelope.ttl}`,
      );
    }
    if (envelope.dataschema !== contract.hash) {
      if (!/^[0-9a-f]{64}$/.test(envelope.dataschema))
        return no('invalid', `dataschema "${envelope.dataschema.slice(0, 64)}" is not a contract hash`);
      const projected = projectMessage(contract, envelope.data);
      if (projected.ok) return said({ ...envelope, data: projected.value }, room, namesSender);
      const under = envelope.dataschema.slice(0, 12);
      return no(
        'invalid',
        `${envelope.type}, sent with contract hash ${under}, does not match its contract: ${projected.findings.join('; ')}`,
      );
    }
    if (contract.check(envelope.data)) return said(envelope, room, namesSender);
    return no('invalid', `${envelope.type} does not match its contract: ${contract.explain(envelope.data).join('; ')}`);
  }

  /** What is asked last of all, in the turn that hands the message to its room. */
  gate(envelope: Envelope, { risk, check }: Terms, now: Millis, retried: boolean): Gated {
    if (risk !== 'gated') return { ok: true, envelope, decision: null };
    const halted = this.haltRefusal([], 'continuing');
    if (halted !== null) return { ok: false, refusal: halted, decision: null };
    const { gate } = this.#options;
    if (gate === undefined || !envelope.approvals.some((text) => readApproval(text)?.policy === gate.policy)) {
      const detail =
        gate === undefined
          ? `${envelope.type} requires approval, but this host has no policy gate`
          : `${envelope.type} needs an approval issued under the active policy ${gate.policy}: request a new approval`;
      return { ok: false, refusal: { reason: 'denied', detail }, decision: null };
    }
    return this.#decided(envelope, check, messageAction(envelope, now, retried));
  }

  /** Asks for the approval that a gated message needs where it arrives. */
  approve(envelope: Envelope, { risk, check }: Terms, now: Millis, retried: boolean): Gated {
    if (risk !== 'gated') return { ok: true, envelope, decision: null };
    if (this.#options.gate === undefined) {
      const detail = `${envelope.type} cannot be sent: it requires approval, but this host has no policy gate`;
      return { ok: false, refusal: { reason: 'denied', detail }, decision: null };
    }
    const asked = this.#decided(envelope, check, messageAction(envelope, now, retried));
    if (!asked.ok || asked.decision === null) return asked;
    return { ...asked, envelope: { ...asked.envelope, approvals: [...envelope.approvals, approvalText(asked.decision)] } };
  }

  /** The gate's answer; an error of its own denies. */
  decide(action: Action): Decision | { readonly verdict: 'deny'; readonly id: ''; readonly policy: ''; readonly reason: string } {
    try {
      const { gate } = this.#options;
      if (gate === undefined) return { verdict: 'deny', id: '', policy: '', reason: 'no-gate' };
      return gate.decide(action);
    } catch (error) {
      const reason = `gate-failed: ${error instanceof Error ? error.message.slice(0, 200) : 'it threw'}`;
      return { verdict: 'deny', id: '', policy: '', reason };
    }
  }

  /** null = effects in the scopes of this host and these ones may start now. */
  haltRefusal(scopes: readonly string[], phase: WorkPhase): Refusal | null {
    const { halt, clock } = this.#options;
    if (halt === undefined) return null;
    const lease = halt.lease();
    if (lease !== null && lease.epoch > this.halts.epoch) this.#readAgain();
    return this.halts.refusal(this.scopes(scopes), phase, lease, clock.monotonic());
  }

  /** Why no new work is begun here; null = it may be. What was begun goes on, so only who begins something asks this. */
  frozen(): Refusal | null {
    if (this.#options.halt === undefined) return null;
    const { state, record } = this.halts.state(this.scopes([]));
    if (state === 'RUNNING' || record === null || HALT_MODES[state].liftedBy !== 'thaw') return null;
    return { reason: 'halted', detail: `${record.scope} is frozen by ${record.by}: no new work starts (${record.reason})` };
  }

  /** Everything that a halt may name to reach these scopes of this host. */
  scopes(more: readonly string[]): readonly string[] {
    return more.length === 0 ? this.#scopes : withAncestors([...this.#scopes, ...more]);
  }

  #decided(envelope: Envelope, check: (data: unknown) => boolean, action: Action): Gated {
    const decision = this.decide(action);
    if (decision.verdict === 'deny' || decision.verdict === 'ask')
      return { ok: false, refusal: denied(action, decision), decision };
    if (decision.verdict === 'allow') return { ok: true, envelope, decision };
    if (check(decision.input)) return { ok: true, envelope: { ...envelope, data: decision.input }, decision };
    const detail = `${envelope.type} does not match its contract after the policy trimmed it (${decision.reason})`;
    return { ok: false, refusal: { reason: 'denied', detail }, decision };
  }
}

function said(envelope: Envelope, room: string, namesSender: boolean): Admitted {
  if (!namesSender) return { ok: true, envelope, room };
  const { sender } = envelope.data as { readonly sender: string };
  const { source, type } = envelope;
  // `agent:<realm>/shard_abc123`, or in the words of the shards `shard_abc123`.
  if (sender === source || sender === source.slice(source.indexOf('/') + 1)) return { ok: true, envelope, room };
  return no('invalid', `${type} names ${sender} as its sender, but was sent by ${source}`);
}

function no(reason: Refusal['reason'], detail: string): Admitted {
  return { ok: false, refusal: { reason, detail }, authentic: true };
}

export function denied(
  action: Action,
  { id, policy, reason, policies = [] }: Pick<Decision, 'id' | 'policy' | 'reason'> & { readonly policies?: readonly string[] },
): Refusal {
  const why = policies.length === 0 ? reason : `${reason} by ${policies.join(', ')}`;
  const decision = id === '' ? '' : `, decision ${approvalText({ id, policy })}`;
  const who = action.kind === 'effect' ? '' : ` by ${action.principal}`; // of an effect the decision's id names the room
  const hint = reason === 'needs-approval' ? '; only messages of a fleet or flow can wait for approval' : '';
  return { reason: 'denied', detail: `${why}: ${action.name} on ${action.resource}${who}${decision}${hint}` };
}

/** Whether a name speaks with a person's credential. */
export function isPerson(source: string): boolean {
  return /(?:^operator:|\/operator(?:\/|$))/.test(source);
}

/** What the ledger keeps of a decision, as canonical JSON. */
export function decisionText(action: string, { id, policy, verdict, reason }: Decision): string {
  const text = canonicalJson;
  return `{"action":${text(action)},"decision":${text(id)},"policy":${text(policy)},"reason":${text(reason)},"verdict":"${verdict}"}`;
}

/** Not yet, or no longer, at this time of this host. */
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
  return { kind: 'message', id, subject, name: type, principal: source, resource: audience, input: data, approvals, at, retried };
}
