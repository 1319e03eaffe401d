/**
 * The policy gate of a flow. Before a handler starts, the gate evaluates two requests: the *start*
 * of the activity, and the *delivery* of its message. Both are checked against the host's *active*
 * policy and against the *restriction*, an additional policy that the user's program supplies.
 *
 * The verdicts, from mildest to strictest, are `allow`, `trim` (allow with reduced values), `ask`
 * (wait for approval) and `deny`. The strictest verdict wins, and a verified approval turns `ask`
 * into `allow`.
 *
 * A *gated* message is one whose contract has the risk `gated`. It is checked a third time, when it
 * is sent.
 *
 * *System agents* (`skein-...`) are agents that Skein adds to the flow. An output or a tool call
 * has no receiving handler at which it could wait for a verdict, so it is routed to the system
 * agent `OUTPUT_AGENT` or `TOOL_AGENT`.
 */
import type { PolicyAction, PolicyGate, SelectiveGate } from '../../../../core/governance/index.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import type { Action, Decision, Gate } from '../../../../core/ports/index.ts';
import { referencedBlob } from '../../../../core/protocol/stored-payload.ts';
import {
  type ApprovalDecision,
  type ApprovalState,
  HELD_SUFFIX,
  isHeld,
  messageHash,
  OUTPUT_AGENT,
  TOOL_AGENT,
} from '../core/approvals.ts';
import { FLOW_ACTOR } from '../core/plan.ts';
import { isEndUser } from '../core/staff-text.ts';
import type { FlowMessage } from '../core/handlers/run-payload.ts';

const ACTIVITY_PREFIX = 'flow.';
const SYSTEM_PREFIX = 'skein-';

/**
 * Translates the addresses of a flow and its agents into the principals and resources that policies
 * use.
 */
export class PolicyNames {
  readonly address: string;
  readonly fleet: string;
  readonly #actor: string;

  constructor(address: string, fleet: string) {
    this.address = address;
    this.fleet = fleet;
    this.#actor = `${address}/${FLOW_ACTOR}`;
  }

  /**
   * The principal for everything outside the flow: the sender of inputs and the receiver of
   * outputs.
   */
  get outside(): string {
    return `fleet:${this.fleet}`;
  }

  agent(name: string): string {
    if (name.startsWith(SYSTEM_PREFIX)) return this.outside;
    return `agent:${this.fleet}/${name}`;
  }

  /**
   * The principal that sent a message. A gated message has the flow actor as its source, and
   * `subject` then names the sending agent.
   */
  sender(source: string, subject = ''): string {
    if (source === this.address) return this.outside;
    if (source === this.#actor && subject !== '') return this.agent(subject);
    const agentPrefix = `${this.#actor}/`;
    return source.startsWith(agentPrefix) ? this.agent(source.slice(agentPrefix.length)) : source;
  }
}

export interface FlowGateOptions {
  /** The gate of the host. */
  readonly active: Gate;
  /** The program's own policy. */
  readonly restriction: PolicyGate | null;
  readonly names: PolicyNames;
  /** The contract types of the flow's messages. */
  readonly types: ReadonlySet<string>;
  readonly outputs: ReadonlySet<string>;
  /** Loads a stored payload, including the part that was moved to a blob. */
  readonly load: (stored: Json) => Json;
  /** Returns why an approval decision is not authentic, or null if it is. */
  readonly findForgery: (decision: ApprovalDecision) => string | null;
}

interface StartInput {
  readonly message: FlowMessage;
  readonly approval?: ApprovalState;
}

const SEVERITY: Readonly<Record<Decision['verdict'], number>> = {
  allow: 0,
  trim: 1,
  ask: 2,
  deny: 3,
};

export class FlowGate implements Gate {
  readonly #options: FlowGateOptions;
  readonly #suffix: string;

  constructor(options: FlowGateOptions) {
    this.#options = options;
    this.#suffix =
      options.restriction === null ? '' : `+${options.restriction.policy.slice(0, 16)}`;
  }

  get policy(): string {
    return this.#options.active.policy + this.#suffix;
  }

  decide(action: Action): Decision {
    const { active, names, types } = this.#options;
    const isStart =
      action.kind === 'effect' &&
      action.name.startsWith(ACTIVITY_PREFIX) &&
      action.principal === `${names.address}/${FLOW_ACTOR}`;
    const isGated =
      action.kind === 'message' &&
      types.has(action.name) &&
      action.resource.startsWith(names.address);

    let decision: Decision;
    if (isStart) decision = this.#decideStart(action);
    else if (isGated) decision = this.#decideGatedMessage(action);
    else decision = active.decide(action);
    return this.#suffix === '' ? decision : { ...decision, policy: decision.policy + this.#suffix };
  }

  /**
   * Whether any policy gives this output or tool call a verdict other than `allow`. If so, the
   * caller routes it through a system agent, and the verdict takes effect when that agent's handler
   * starts. With `receiver`, it asks about a signal to that agent.
   */
  objectsTo(agent: string, type: string, data: Json, receiver?: string): boolean {
    const { names } = this.#options;
    const resource = receiver === undefined ? names.outside : names.agent(receiver);
    const request = { id: `${agent}/output`, approvals: [], at: Date.now(), retried: false };
    try {
      const sender = names.agent(agent);
      const decisions = this.#decideDelivery(request, type, sender, resource, () => data);
      return decisions.some(({ verdict }) => verdict !== 'allow');
    } catch {
      return true;
    }
  }

  /**
   * Decides whether a handler may start, by combining the verdicts on the start and on the
   * delivery. If the message needs approval, the verdict is `ask` until a person's approval is
   * stored. That approval's hash and signature are then verified.
   */
  #decideStart(action: Action): Decision {
    const { active, restriction, names, load } = this.#options;
    const agent = action.name.slice(ACTIVITY_PREFIX.length);
    const isSystem = agent.startsWith(SYSTEM_PREFIX);
    if (isSystem && agent !== OUTPUT_AGENT && agent !== TOOL_AGENT) return active.decide(action);

    const input = action.input as StartInput;
    const { message, approval } = input;
    let loaded: Json | undefined;
    const data = (): Json =>
      (loaded ??= referencedBlob(message.data) === null ? message.data : load(message.data));
    const receiver = names.agent(agent);
    const isRestricted = !isSystem && restriction?.appliesTo(action) === true;

    // Load a payload from its blob only if a rule may read it.
    const needsPayload =
      referencedBlob(message.data) !== null &&
      (isRestricted || !isSelective(active) || active.appliesTo(action));
    const start: PolicyAction = {
      ...action,
      input: needsPayload ? { ...input, message: { ...message, data: data() } } : input,
      names: { principal: receiver, resource: receiver },
    };
    const first = active.decide(start);
    const { id, policy } = first;

    const sender = names.sender(message.source);
    const others = this.#decideDelivery(action, message.type, sender, receiver, data);
    if (isRestricted) others.push(evaluateRestriction(restriction, start));
    const isAskedByPolicy =
      isHeld(message) || [first, ...others].some(({ verdict }) => verdict === 'ask');

    // A tool call can ask for approval by itself, with the option `approval` of `ctx.authorize`.
    const toolReason =
      agent === TOOL_AGENT ? (data() as { readonly approval?: string }).approval : undefined;
    if (toolReason !== undefined) {
      others.push({ verdict: 'ask', id, policy, reason: 'needs-approval', why: toolReason });
    }
    let decision = strictest(first, others);

    // The end user may answer a request whose reason is just the tool's own, so a policy's must
    // differ from that.
    if (isAskedByPolicy && decision.verdict === 'ask' && decision.why === toolReason) {
      decision = { ...decision, why: `${decision.why} (required by a policy)` };
    }

    // Once approval was requested, or the message was marked as held when it was sent, it needs
    // approval whatever the policy now says.
    const wasHeld = approval !== undefined || isHeld(message);
    if (decision.verdict === 'deny' || !wasHeld) return decision;

    if (approval?.decision?.decision !== 'approve') {
      let why = `a policy requires approval for ${message.type}`;
      if (decision.verdict === 'ask') why = decision.why;
      return { verdict: 'ask', id, policy, reason: 'needs-approval', why };
    }

    const problem = this.#findInvalidApproval(approval.decision, message, isAskedByPolicy);
    if (problem !== null) {
      return { verdict: 'deny', id, policy, reason: `approval-invalid (${problem})` };
    }
    return first.verdict === 'trim' ? first : { verdict: 'allow', id, policy, reason: 'approved' };
  }

  /** Why an approval does not count for this message, or null if it does. */
  #findInvalidApproval(
    approval: ApprovalDecision,
    message: FlowMessage,
    isAskedByPolicy: boolean,
  ): string | null {
    // The policy was activated after the user was asked.
    if (isAskedByPolicy && isEndUser(approval.by)) {
      return "a policy requires an operator's approval";
    }
    if (approval.hash !== messageHash(this.#options.names.address, message)) {
      return 'it was signed for another message';
    }
    return this.#options.findForgery(approval);
  }

  /**
   * Decides whether a gated message may be sent. If it needs approval, it is allowed for now, with
   * `HELD_SUFFIX` added to the decision's id. `#decideStart` then holds it for approval at each
   * receiver.
   */
  #decideGatedMessage(action: Action): Decision {
    const { active, names, outputs, load } = this.#options;
    const isInBlob = referencedBlob(action.input) !== null;
    const input = isInBlob ? load(action.input as Json) : (action.input as Json);
    const sender = names.sender(action.principal, action.subject);
    const request: PolicyAction = {
      ...action,
      input,
      names: { principal: sender, resource: names.outside },
    };
    const first = active.decide(request);

    const data = (): Json => (first.verdict === 'trim' ? (first.input as Json) : input);
    const isOutput = outputs.has(action.name);
    const others = isOutput
      ? this.#decideDelivery(action, action.name, sender, names.outside, data)
      : [];
    const decision = strictest(first, others);

    const { id, policy, reason } = decision;
    // A payload in a blob cannot be trimmed, so it is denied.
    if (first.verdict === 'trim' && isInBlob) {
      return { verdict: 'deny', id, policy, reason: first.reason };
    }
    if (decision.verdict !== 'ask') return decision;
    if (first.verdict === 'trim') return { ...first, id: id + HELD_SUFFIX };
    return { verdict: 'allow', id: id + HELD_SUFFIX, policy, reason };
  }

  /**
   * Evaluates the delivery of a message. With `granted`, a delivery needs no `permit` rule, but a
   * `forbid` rule still denies it.
   */
  #decideDelivery(
    { id, approvals, at, retried }: Pick<Action, 'id' | 'approvals' | 'at' | 'retried'>,
    type: string,
    principal: string,
    resource: string,
    data: () => Json,
  ): Decision[] {
    const { active, restriction } = this.#options;
    const scope = { kind: 'message', name: type } as const;
    const request = (): PolicyAction => ({
      ...scope,
      id,
      principal,
      resource,
      input: data(),
      approvals,
      at,
      retried,
      granted: true,
    });

    const decisions: Decision[] = [];
    if (isSelective(active) && active.appliesTo(scope)) decisions.push(active.decide(request()));
    if (restriction?.appliesTo(scope) === true) {
      decisions.push(evaluateRestriction(restriction, request()));
    }
    return decisions.map(denyIfTrimmed);
  }
}

/** A delivery cannot be trimmed. Only a gated message can, and that happens when it is sent. */
function denyIfTrimmed(decision: Decision): Decision {
  if (decision.verdict !== 'trim') return decision;
  const { id, policy, reason } = decision;
  return { verdict: 'deny', id, policy, reason };
}

/** Whether the gate can tell in advance if any of its rules applies to a request. */
function isSelective(gate: Gate): gate is SelectiveGate {
  return 'appliesTo' in gate;
}

/**
 * Evaluates the program's own policy. Its decisions are not recorded for `skein policy explain`, so
 * a denial itself says which rule failed and why.
 */
function evaluateRestriction(restriction: PolicyGate, action: PolicyAction): Decision {
  const { decision, errors } = restriction.explain(action);
  if (decision.verdict !== 'deny' || errors.length === 0) return decision;
  return { ...decision, policies: errors.map(({ policy, message }) => `${policy} (${message})`) };
}

/**
 * The strictest of the decisions. It carries the policy hash of `first`, which is the decision of
 * the active policy.
 */
function strictest(first: Decision, others: readonly Decision[]): Decision {
  let chosen = first;
  for (const other of others) {
    if (SEVERITY[other.verdict] > SEVERITY[chosen.verdict]) chosen = other;
  }
  if (chosen.verdict !== 'ask') {
    return chosen === first ? first : { ...chosen, policy: first.policy };
  }

  const reasons = [first, ...others]
    .filter((decision) => decision.verdict === 'ask')
    .map(({ why }) => why);
  return { ...chosen, policy: first.policy, why: [...new Set(reasons)].join('; ') };
}
