/**
 * Decides whether a member of the mesh may take part in an action or answer a gather at this
 * moment, according to its node's halts, lease and policies. A veto is the reason why it may not.
 */
import { join } from 'node:path';
import type { PolicyAction, SelectiveGate } from '../../../core/governance/index.ts';
import { ruleGate } from '../../../core/host/index.ts';
import { type Json, errorMessage, formatDuration } from '../../../core/kernel/index.ts';
import { hostAddress, hostId } from '../../../platform/host-address.ts';
import { CannotStart } from '../../../platform/open-host.ts';
import { openActiveGate } from '../../../platform/policy/policy.ts';
import { withAncestors } from '../../../core/protocol/halts/halt-order.ts';
import { LEASE_LIFE } from '../../../core/protocol/index.ts';
import { HaltRegister, PolicyFiles, watchHalts } from '../../../runtime/embedded/index.ts';
import { fleetRestriction } from '../engine/approvals/approval-setup.ts';
import { FLOW_REALM } from '../engine/inspection/inspect.ts';
import { agentAddress, operationCaller } from '../names.ts';
import type { FleetDefinition } from '../types.ts';

/**
 * What a member is asked to do: an action or a gather, with the operation's id and the contract's
 * type.
 */
export interface MemberTask {
  readonly id: string;
  readonly type: string;
  readonly payload: Json;
  /**
   * Set for an agent that handles messages. It can wait for an approval, so a rule that requires
   * one is no veto.
   */
  readonly canWait?: boolean;
}

/** Returns why the member of this name may not do what is asked, or null if it may. */
export type Veto = (name: string) => string | null;

/**
 * How long `version` reuses its result. Every member connection polls it, and there may be
 * thousands.
 */
const VERSION_MS = 5;

export class MemberGuard {
  readonly #fleet: string;
  readonly #halts: HaltRegister;
  readonly #gates: readonly SelectiveGate[];
  readonly #fleetScopes: readonly string[];
  readonly #agentScopes: ReadonlyMap<string, readonly string[]>;
  readonly #hasLease: () => boolean;
  #version = { token: '', isInformed: false, until: -Infinity };
  #watch: ReturnType<typeof watchHalts> | undefined;

  /** @throws CannotStart if the active policy cannot be read. */
  constructor(
    { name, agents, inputs, outputs, policy }: FleetDefinition,
    home: string,
    hasLease: () => boolean,
  ) {
    const active = openActiveGate(new PolicyFiles(home), ruleGate([]), () => []);
    if (!active.ok) throw new CannotStart(active.problem);
    const address = hostAddress(FLOW_REALM, name);
    const fleetGate = fleetRestriction({
      name,
      address,
      agents: agents.map(({ plan }) => plan),
      inputs,
      outputs,
      restriction: policy,
    });
    this.#gates = [active.value as SelectiveGate, ...(fleetGate === null ? [] : [fleetGate])];
    this.#fleet = name;
    const id = hostId(FLOW_REALM, name);
    const hosts = [`host/${id}`, `host/${FLOW_REALM}/${id}`, `host/${FLOW_REALM}/${name}`];
    this.#fleetScopes = withAncestors(['global', `agent/${name}`, ...hosts]);
    this.#agentScopes = new Map(agents.map(({ plan }) => [plan.name, withAncestors(plan.scopes)]));
    this.#hasLease = hasLease;
    this.#halts = new HaltRegister({ path: join(home, 'halt.db') });
  }

  /**
   * Returns the function that checks members for one operation. The halts are read once, now, and
   * apply to every member that the function checks. Without a task, no policy applies.
   */
  createVeto(task: MemberTask | null): Veto {
    const halts = this.#haltsInForce();
    if (typeof halts === 'string') return () => halts;
    const findHalt = (scopes: readonly string[]): string | undefined =>
      scopes.map((scope) => halts.get(scope)).find((found) => found !== undefined);
    const fleetHalt = findHalt(this.#fleetScopes);
    if (fleetHalt !== undefined) return () => fleetHalt;
    const memberScopes = (name: string): string[] => [
      `agent/${name}`,
      `agent/${this.#fleet}:${name}`,
      ...(this.#agentScopes.get(name) ?? []),
    ];
    if (task === null) return (name) => findHalt(memberScopes(name)) ?? null;
    // If a handler started the operation, a halt of that handler's agent stops it too.
    const caller = operationCaller(task.id)?.agent;
    const callerHalt = caller === undefined ? undefined : findHalt(memberScopes(caller));
    if (callerHalt !== undefined) return () => callerHalt;
    const sender =
      caller === undefined ? `fleet:${this.#fleet}` : agentAddress(this.#fleet, caller);
    // Caches the last result, since the instances of an agent are checked consecutively.
    let last: readonly [name: string, veto: string | null] = ['', null];
    return (name) => {
      if (name !== last[0]) {
        last = [
          name,
          (halts.size > 0 ? findHalt(memberScopes(name)) : null) ??
            this.#checkPolicies(sender, name, task),
        ];
      }
      return last[1];
    };
  }

  /** A token that changes whenever a halt, the lease or the active policy does. */
  version(): string {
    if (performance.now() < this.#version.until) return this.#version.token;
    const halts = this.#haltsInForce();
    const token = `${typeof halts === 'string' ? halts : [...halts.keys()].join(' ')} ${this.#gates[0]!.policy}`;
    this.#version = {
      token,
      isInformed: typeof halts !== 'string',
      until: performance.now() + VERSION_MS,
    };
    return token;
  }

  /** Whether the node holds its lease and would learn of a halt. */
  isInformed(): boolean {
    this.version();
    return this.#version.isInformed;
  }

  /**
   * Starts acknowledging the halts that target a joined member, that is, a member in another
   * process. `skein halt` waits until a halt is acknowledged. A host normally does that, but no
   * host knows of these members. `remoteLeaseMs` gives the longest lease that a remote member
   * holds, or 0.
   */
  acknowledgeFor(isJoined: (name: string) => boolean, remoteLeaseMs: () => number): void {
    const joinedIn = (scope: string): string[] =>
      [scope.replace(`agent/${this.#fleet}:`, '').replace(/^agent\//, '')].filter((name) =>
        isJoined(name),
      );
    const scopes = this.#fleetScopes.filter((scope) => scope.startsWith('host/'));
    this.#watch ??= watchHalts(
      { path: this.#halts.path, who: `members ${this.#fleet}`, scopes },
      {
        halt: ({ scope }) => joinedIn(scope),
        left: () => [],
        caveat: (scope) => {
          const leaseMs =
            this.#fleetScopes.includes(scope) || joinedIn(scope).length > 0 ? remoteLeaseMs() : 0;
          return leaseMs === 0
            ? null
            : `a remote member that is cut off may work for another ${formatDuration(leaseMs)}`;
        },
        blind() {}, // called if the halt log is unreadable, which `createVeto` detects itself
      },
    );
  }

  async close(): Promise<void> {
    this.#halts.close();
    await this.#watch?.close();
  }

  /**
   * Returns a description of each active halt, by scope. If no member may act at all, it returns
   * the reason as a string instead:
   * - The halts cannot be read.
   * - The node has lost its lease.
   * - This machine's copy of the halts is older (`heardAgo`) than a lease may last.
   */
  #haltsInForce(): ReadonlyMap<string, string> | string {
    try {
      const found = this.#halts.read().inForce(null);
      if (!this.#hasLease() || this.#halts.heardAgo >= LEASE_LIFE) return 'its node has no lease';
      return new Map(
        found.toReversed().map(({ level, order }) => [order.scope, `${order.scope} is ${level}`]),
      );
    } catch (error) {
      return errorMessage(error);
    }
  }

  /**
   * Evaluates the policies as a flow does before it starts a handler: once for delivering the
   * message to the member, and once for running the member's code (the `effect`). A required
   * approval counts as a denial, because an action cannot wait for one.
   */
  #checkPolicies(
    sender: string,
    name: string,
    { id, type, payload, canWait = false }: MemberTask,
  ): string | null {
    for (const gate of this.#gates) {
      for (const kind of ['message', 'effect'] as const) {
        const scope = { kind, name: kind === 'message' ? type : `flow.${name}` };
        if (!gate.appliesTo(scope)) continue;
        const resource = agentAddress(this.#fleet, name);
        const asked =
          kind === 'message'
            ? { principal: sender, input: payload }
            : { principal: resource, input: { message: { type, data: payload } } };
        // With `granted`, the action needs no `permit` rule, but a `forbid` rule still denies it.
        const common = {
          id: `${id}/${name}`,
          resource,
          approvals: [],
          at: Date.now(),
          retried: false,
          granted: true,
        } as const;
        const denial = policyDenial(gate, { ...scope, ...asked, ...common }, canWait);
        if (denial !== null) return denial;
      }
    }
    return null;
  }
}

function policyDenial(gate: SelectiveGate, action: PolicyAction, canWait: boolean): string | null {
  try {
    const decision = gate.decide(action);
    if (decision.verdict === 'allow' || (decision.verdict === 'ask' && canWait)) return null;
    if (decision.verdict === 'ask') {
      return `a policy requires an approval, which a member cannot wait for: ${decision.why}`;
    }
    return `a policy forbids it: ${(decision.verdict === 'deny' ? decision.policies?.join(', ') : undefined) ?? decision.reason}`;
  } catch (error) {
    return `the policy could not be evaluated: ${errorMessage(error)}`;
  }
}
