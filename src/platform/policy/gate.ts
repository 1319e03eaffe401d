/**
 * The policy gate of a running host, which allows or denies each message and effect under the
 * active policy set. It picks up later activations and rollbacks. It evaluates Skein's compiled
 * form of the rules, so it does not load the Cedar engine.
 */
import { CATALOGUE, FEATURE_CONTRACT_HASHES } from '../../core/contracts/index.ts';
import { CHANGED_WITHOUT_MINOR } from '../../migrations/platform/policy/contract-hashes.ts';
import {
  contractDocument,
  createGate,
  type PolicyAction,
  type PolicyDecision,
  type PolicyGate,
  type PolicySet,
  type SelectiveGate,
  unreviewedContracts,
} from '../../core/governance/index.ts';
import { checkArgument } from '../../core/kernel/index.ts';
import type { Action, Decision, Gate, Observed } from '../../core/ports/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import { acceptedCapabilities } from './capabilities.ts';
import { policyVersion } from './ledger.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';
import { openSet, somePolicyFiles } from './state.ts';

/**
 * Opens a gate for the active set, which records its decisions. The value is null if no set was
 * ever activated.
 */
export function openGate(files: PolicyFiles): Outcome<PolicyGate | null> {
  checkArgument('openGate', 'files', files, somePolicyFiles);
  const opened = openSet(files);
  if (!opened.ok) return opened;
  return { ok: true, value: opened.value === null ? null : recordingGate(files, opened.value) };
}

/**
 * Called when a request exceeds a limit that the policy marks with `halt_on_breach`. The rules for
 * automatic halts then decide whether to halt.
 */
type BreachHandler = (seen: Observed) => void;

/**
 * Creates a gate for `set` that logs each decision. `granted` tells whether the host's own rules
 * allow an action.
 */
function recordingGate(
  files: PolicyFiles,
  set: PolicySet,
  granted?: (action: Action) => boolean,
  onLimitExceeded?: BreachHandler,
): PolicyGate {
  const onDecision = (action: Action, { decision, policies, halt }: PolicyDecision): void => {
    files.recordDecision({
      action,
      verdict: decision.verdict,
      reason: decision.reason,
      policies,
      policy: decision.policy,
    });
    const detail = `${action.name} was beyond ${policies.join(', ')}`;
    if (halt) {
      onLimitExceeded?.({
        kind: 'breach',
        breach: 'limit',
        scope: null,
        source: action.principal,
        detail,
      });
    }
  };
  const capabilities = acceptedCapabilities(files, set.reviewers);
  return createGate({
    set,
    onDecision,
    capabilities,
    ...(granted === undefined ? {} : { granted }),
  });
}

/**
 * Opens the gate of a host. `ownWork` is the gate for the host's built-in rules. Whatever it allows
 * stays allowed unless the active policy forbids it. Fails if the host uses contracts that the
 * policy's reviewers have not signed.
 */
export function openActiveGate(
  files: PolicyFiles,
  ownWork: Gate,
  usedContracts: () => readonly Contract[],
  onLimitExceeded?: BreachHandler,
): Outcome<Gate> {
  const opened = openSet(files);
  if (!opened.ok) return opened;
  const contracts = opened.value?.contracts ?? [];
  const unreviewed =
    contracts.length === 0
      ? []
      : unreviewedContracts(contracts, usedContracts(), isBuiltIn, isBuiltInUpgrade);
  if (unreviewed.length > 0) {
    const details = unreviewed.map(
      (one) => `${one.type}: ${files.putUnreviewed(one.type, contractDocument(one))}`,
    );
    const next =
      'copy these files into policy/contracts; then two reviewers run skein policy activate --key FILE';
    return refuse({
      kind: 'policy',
      what: 'this host uses contracts that two reviewers have not signed',
      details,
      next,
    });
  }
  return { ok: true, value: new ActiveGate(files, ownWork, opened.value, onLimitExceeded) };
}

const REFRESH_MS = 100; // the longest delay before a host sees a new active policy

class ActiveGate implements SelectiveGate {
  readonly #files: PolicyFiles;
  readonly #ownWork: Gate;
  readonly #onLimitExceeded: BreachHandler | undefined;
  #gate: SelectiveGate;
  #version: string;
  #checkedAt = performance.now();

  constructor(
    files: PolicyFiles,
    ownWork: Gate,
    set: PolicySet | null,
    onLimitExceeded?: BreachHandler,
  ) {
    this.#onLimitExceeded = onLimitExceeded;
    this.#files = files;
    this.#ownWork = ownWork;
    this.#version = policyVersion(files.home);
    this.#gate = this.#gateFor(set);
  }

  /**
   * The hash of the active set. It is often read right after a decision, to learn which set
   * decided. So it refreshes less often than `decide` does, and cannot switch to a newer set in
   * between.
   */
  get policy(): string {
    return this.#current(2 * REFRESH_MS).policy;
  }

  decide(action: Action): Decision {
    return this.#current(REFRESH_MS).decide(action);
  }

  appliesTo(action: Pick<PolicyAction, 'kind' | 'name'>): boolean {
    return this.#current(REFRESH_MS).appliesTo(action);
  }

  /**
   * The gate of the active set. Checks the policy ledger for changes if the last check is at least
   * `maxAgeMs` ms old.
   */
  #current(maxAgeMs: number): SelectiveGate {
    const now = performance.now();
    if (now - this.#checkedAt < maxAgeMs) return this.#gate;
    this.#checkedAt = now;
    const version = policyVersion(this.#files.home);
    if (version === this.#version) return this.#gate;
    this.#version = version;
    const opened = openSet(this.#files);
    return (this.#gate = opened.ok ? this.#gateFor(opened.value) : UNTRUSTED);
  }

  #gateFor(set: PolicySet | null): SelectiveGate {
    const granted = (action: Action): boolean => this.#ownWork.decide(action).verdict === 'allow';
    return set === null
      ? this.#gateWithoutPolicy()
      : recordingGate(this.#files, set, granted, this.#onLimitExceeded);
  }

  /**
   * The gate while no set is active: only the host's own rules apply. It still records decisions on
   * effects, so that the first set can be tested by replaying them.
   */
  #gateWithoutPolicy(): SelectiveGate {
    const { policy } = this.#ownWork;
    return {
      policy,
      appliesTo: () => false,
      decide: (action) => {
        // A `granted` action needs no permission.
        if (action.granted === true) {
          return {
            verdict: 'allow',
            id: `${action.kind}/${action.id}`,
            policy,
            reason: 'own-work',
          };
        }
        const decision = this.#ownWork.decide(action);
        const { verdict, reason } = decision;
        // The last argument marks an allowed effect as routine. The log keeps only a sample of
        // those.
        if (action.kind === 'effect') {
          this.#files.recordDecision(
            { action, verdict, reason, policies: [], policy },
            verdict === 'allow',
          );
        }
        return decision;
      },
    };
  }
}

/** Denies everything while the policy ledger cannot be trusted. */
const UNTRUSTED: SelectiveGate = {
  policy: 'untrusted',
  appliesTo: () => true,
  decide: ({ kind, id }) => ({
    verdict: 'deny',
    id: `${kind}/${id}`,
    policy: 'untrusted',
    reason: 'policy-untrusted',
  }),
};

function isBuiltIn({ type, hash }: Contract): boolean {
  if (FEATURE_CONTRACT_HASHES[type] === hash) return true;
  return CATALOGUE.some(([, own]) => own.type === type && own.hash === hash);
}

/** Whether a built-in contract replaces the version that was reviewed. That needs no new review. */
const isBuiltInUpgrade = (contract: Contract, reviewed: Contract): boolean =>
  isBuiltIn(contract) &&
  (reviewed.minor < contract.minor || CHANGED_WITHOUT_MINOR.has(reviewed.hash));
