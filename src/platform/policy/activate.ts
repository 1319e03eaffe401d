/**
 * Activates a policy set with the signatures of two reviewers, and rolls back with one signature.
 *
 * A policy set is a bundle of Cedar rules, contracts and reviewers, identified by its hash. Each
 * reviewer signs the change together with its `Evidence`: the results of the checks that ran. The
 * first signature is stored as a proposal until the second arrives.
 */
import { checkArgument, checkOptions, is } from '../../core/kernel/index.ts';
import {
  type ActivationRecord,
  contractChanges,
  type Evidence,
  type Reviewer,
  type ReviewSignature,
  reviewStatement,
  SIGNATURES_MIN,
  validReviews,
} from '../../core/governance/index.ts';
import { PolicyFiles, readReviewerKey } from '../../runtime/embedded/policy/files.ts';
import { compareWithEngine } from './comparison.ts';
import { appendPolicy } from './ledger.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';
import { REPLAYED_MAX, COVERAGE_MIN, testPolicy, shadowPolicy } from './evaluate.ts';
import type { LoadedPolicy } from './load.ts';
import { PRIMITIVES, policyState, storedReviewers, storedSet, somePolicyFiles } from './state.ts';

// Random requests on which the compiled set and Cedar are compared; takes a few seconds.
const COMPARED_REQUESTS = 10_000;

export interface ActivationReport {
  /** The hash of the set. */
  readonly policy: string;
  readonly previous: string | null;
  /** False while the set still lacks a signature. */
  readonly active: boolean;
  /** Names of the reviewers whose signatures count. */
  readonly signed: readonly string[];
  readonly needed: number;
  readonly evidence: Evidence | null;
}

const aLoadedPolicy = is.rule(
  'the value of a successful loadPolicy()',
  (value) => typeof (value as Partial<LoadedPolicy> | null)?.set?.hash === 'string',
);

export interface ActivateOptions {
  /** Path of the reviewer's private key, a PEM file. */
  readonly key: string;
  /** Milliseconds since the epoch. */
  readonly now: number;
  /**
   * Number of random requests on which Skein's compiled rules are compared with the Cedar engine.
   * Both reviewers must use the same number. Default: 10,000.
   */
  readonly compared?: number;
}

/**
 * Checks a set and adds one reviewer's signature. The first signature proposes the set; the second
 * activates it.
 *
 * The set's test cases must pass and cover enough of its rules, the compiled rules must agree with
 * the Cedar engine, and changed contracts must be compatible with the active versions.
 */
export async function activatePolicy(
  loaded: LoadedPolicy,
  files: PolicyFiles,
  options: ActivateOptions,
): Promise<Outcome<ActivationReport>> {
  checkArgument('activatePolicy', 'loaded', loaded, aLoadedPolicy);
  checkArgument('activatePolicy', 'files', files, somePolicyFiles);
  checkOptions<ActivateOptions>('activatePolicy', options, {
    key: is.required(is.path),
    now: is.required(is.integer(0)),
    compared: is.integer(0),
  });

  const { set } = loaded;
  const compared = options.compared ?? COMPARED_REQUESTS;
  const state = policyState(files);
  if (!state.ok) return state;
  const { active: previous, changes } = state.value;
  if (previous === set.hash) {
    return refuse({
      kind: 'usage',
      what: `policy ${set.hash.slice(0, 12)} is already active`,
      next: 'skein policy explain',
    });
  }

  // The reviewers of the active set must sign. Only the first set is signed by its own reviewers.
  const reviewers = previous === null ? set.reviewers : (storedReviewers(files, previous) ?? []);
  const signer = loadSigner(options.key, reviewers);
  if (!signer.ok) return signer;

  const tested = testPolicy(loaded);
  if (tested.failed.length > 0) {
    return refuse({
      kind: 'refused',
      what: `${tested.failed.length} of ${tested.cases} test cases fail`,
      next: 'skein policy test',
    });
  }
  if (tested.coverage < COVERAGE_MIN) {
    return refuse({
      kind: 'refused',
      what: `the test cases cover ${tested.coverage} % of the policies (minimum: ${COVERAGE_MIN} %)`,
      details: tested.unreached,
      next: 'add test cases for these policies in policy/tests',
    });
  }

  const difference = compareWithEngine(loaded, compared);
  if (difference !== null) {
    return refuse({
      kind: 'refused',
      what: 'the compiled policies and the Cedar engine disagree',
      details: [difference],
      next: 'report this as a bug in Skein; the set was not activated',
    });
  }

  const contracts = contractChanges(
    (previous === null ? null : storedSet(files, previous))?.contracts ?? [],
    set.contracts,
  );
  const breaking = contracts.flatMap(({ problem }) => problem ?? []);
  // Loads the simulator, which nothing else here needs.
  const { exchangeContracts } = await import('./exchange-contracts.ts');
  // Unless a change is already known to break, test the changed contracts by exchanging messages in
  // a simulation.
  const exchanged = exchangeContracts(breaking.length === 0 ? contracts : [], set.hash);
  const incompatible = [...breaking, ...exchanged.refused];
  if (incompatible.length > 0) {
    return refuse({
      kind: 'refused',
      what: 'the contract changes are not compatible with the active versions',
      details: incompatible,
      next: CONTRACTS_HINT,
    });
  }

  const proposal = files.proposal(set.hash) as {
    readonly evidence: Evidence;
    readonly previous: string | null;
    readonly signatures: readonly ReviewSignature[];
    readonly decided: number;
  } | null;
  // Replay recorded decisions against the new set, to count those that would change. Running hosts
  // keep adding decisions, so the proposal stores how many there were at the first signature
  // (`decided`). Both reviewers then replay the same ones, and their evidence matches.
  const decided = proposal?.previous === previous ? proposal.decided : files.decided;
  const replay = shadowPolicy(loaded, files, REPLAYED_MAX, decided);
  const evidence: Evidence = {
    policies: tested.policies,
    requestsCompared: compared,
    cases: tested.cases,
    coverage: tested.coverage,
    decisionsReplayed: replay.replayed,
    decisionsChanged: replay.changed,
    contractsChanged: contracts.length,
    messagesExchanged: exchanged.messages,
  };

  // An earlier signature counts only if it covers the same previous set and the same evidence.
  const isSameProposal =
    proposal !== null &&
    proposal.previous === previous &&
    JSON.stringify(proposal.evidence) === JSON.stringify(evidence);
  const change = { kind: 'activate', policy: set.hash, previous, evidence } as const;
  const ownSignature = signer.value(change);
  const signatures = [
    ...(isSameProposal ? proposal.signatures : []).filter(({ key }) => key !== ownSignature.key),
    ownSignature,
  ];
  const signed = validReviews(change, signatures, reviewers, PRIMITIVES);

  files.putSet(set.hash, loaded.stored);
  if (storedReviewers(files, set.hash) === null) {
    return refuse({
      kind: 'refused',
      what: 'the stored policy set does not match the compiled one',

      next: 'report this as a bug in Skein; the set was not activated',
    });
  }

  const active = signed.length >= SIGNATURES_MIN;
  if (!active) {
    files.putProposal(set.hash, { previous, evidence, signatures, decided });
  } else if (
    !(await appendPolicy(files.home, { ...change, signatures, at: options.now }, changes.length))
  ) {
    return concurrentChange();
  }
  return {
    ok: true,
    value: { policy: set.hash, previous, active, signed, needed: SIGNATURES_MIN, evidence },
  };
}

const CONTRACTS_HINT = 'skein contracts check <old> <new> shows what breaks';

/** The problem to return if another activation or rollback was recorded first. */
function concurrentChange(): Outcome<never> {
  return refuse({
    kind: 'refused',
    what: 'the policy was changed by another command in the meantime',

    next: 'check skein policy explain, then repeat the command',
  });
}

/** Restores the previous set. One signature is enough, because two reviewers signed that set. */
export async function rollbackPolicy(
  files: PolicyFiles,
  { key, now }: ActivateOptions,
): Promise<Outcome<ActivationReport>> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active, previous, changes } = state.value;
  if (active === null || previous === null) {
    return refuse({
      kind: 'refused',
      what: 'there is no previous policy to roll back to',

      next: 'correct the set and have two reviewers activate it',
    });
  }
  const change = { kind: 'rollback', policy: previous, previous: active, evidence: null } as const;
  const reviewers = storedReviewers(files, active) ?? [];
  const signer = loadSigner(key, reviewers);
  if (!signer.ok) return signer;
  const signatures = [signer.value(change)];
  const record: ActivationRecord = { ...change, signatures, at: now };
  if (!(await appendPolicy(files.home, record, changes.length))) return concurrentChange();
  const signed = validReviews(change, signatures, reviewers, PRIMITIVES);
  return {
    ok: true,
    value: { policy: previous, previous: active, active: true, signed, needed: 1, evidence: null },
  };
}

type Signer = (change: Parameters<typeof reviewStatement>[0]) => ReviewSignature;

function loadSigner(path: string, reviewers: readonly Reviewer[]): Outcome<Signer> {
  const key = readReviewerKey(path);
  if (typeof key === 'string') {
    return refuse({
      kind: 'missing',
      what: key,
      next: 'openssl genpkey -algorithm ed25519 -out reviewer.pem',
    });
  }
  if (!reviewers.some((each) => each.key === key.publicKey)) {
    const who = reviewers.map((each) => `${each.name} ${each.key}`);
    return refuse({
      kind: 'policy',
      what: `${key.publicKey} is not the key of a reviewer`,
      details: who,
      next: 'sign with the key of one of these reviewers',
    });
  }
  return {
    ok: true,
    value: (change) => ({ key: key.publicKey, signature: key.sign(reviewStatement(change)) }),
  };
}
