/**
 * Policies of a repository, from the files that people write to the gate that is in force: checking, testing, trying on what was
 * decided before, activating with two reviewers, going back, explaining. Puts the room's rules together with the Cedar engine and
 * the files; decides nothing itself. The engine is loaded for checking and activating only; the gate in force runs without it.
 */
import { join } from 'node:path';
import { CATALOGUE, RELEASED_EDITIONS } from '../../contracts/index.ts';
import {
  type ActivationRecord,
  contractChanges,
  type ContractDocument,
  contractDocument,
  createGate,
  entityTypeErrors,
  type Evidence,
  type GuardrailPack,
  guardrailPolicies,
  type History,
  makePolicySet,
  type PolicyDecision,
  type PolicyGate,
  type PolicySet,
  policySetHash,
  type PolicySetInput,
  readContract,
  readPack,
  readReviewers,
  replayActivations,
  reviewDue,
  type Reviewer,
  type ReviewSignature,
  reviewStatement,
  SIGNATURES_MIN,
  unreviewedContracts,
  validReviews,
} from '../../governance/index.ts';
import type { Action, Decision, Gate, Observed } from '../../ports/index.ts';
import type { Contract } from '../../protocol/index.ts';
import {
  type CedarPolicy,
  cedarEngine,
  PolicyFiles,
  readPolicySources,
  readReviewerKey,
  verifyReview,
} from '../../runtime/embedded/index.ts';
import { acceptedCapabilities } from './capabilities.ts';
import { type PolicyCase, readCases } from './cases.ts';
import { compareWithEngine } from './comparison.ts';
import { appendPolicy, type PolicyEntry, policyVersion, readPolicyLedger } from './ledger.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';

export { compareWithEngine };

const COMPARED = 10_000; // random requests put to both evaluators before activation; some seconds
const REPLAYED_MAX = 10_000; // recorded decisions of a shadow run
const SHOWN_MAX = 20; // differences in words; the count says the rest
export const COVERAGE_MIN = 80; // percent of policies that a case reaches

export interface LoadedPolicy {
  readonly set: PolicySet;
  readonly cedar: readonly CedarPolicy[];
  readonly schema: unknown;
  readonly entities: unknown;
  readonly cases: readonly PolicyCase[];
  /** True and worth saying, but no reason to refuse. */
  readonly notes: readonly string[];
  /** As it is stored under its hash. */
  readonly stored: unknown;
}

export interface TestReport {
  readonly cases: number;
  readonly failed: readonly {
    readonly file: string;
    readonly name: string;
    readonly expected: string;
    readonly got: string;
    readonly policies: readonly string[];
  }[];
  /** Whole percent of the policies that held in at least one case. */
  readonly coverage: number;
  readonly policies: number;
  readonly unreached: readonly string[];
}

export interface ShadowReport {
  readonly replayed: number;
  readonly changed: number;
  /** The first of them. */
  readonly differences: readonly {
    readonly id: string;
    readonly name: string;
    readonly principal: string;
    readonly before: string;
    readonly after: string;
    readonly policies: readonly string[];
  }[];
}

export interface ActivationReport {
  readonly policy: string;
  readonly previous: string | null;
  readonly active: boolean;
  /** Names of the reviewers whose signatures count. */
  readonly signed: readonly string[];
  readonly needed: number;
  readonly evidence: Evidence | null;
}

export interface PolicyState {
  readonly active: string | null;
  readonly previous: string | null;
  /** Every activation and rollback, oldest first, with its place in the ledger. */
  readonly changes: readonly (PolicyEntry & { /** Names of who signed it. */ readonly by: readonly string[] })[];
}

const PRIMITIVES = { verify: verifyReview };

export function policyFiles(repository: string): PolicyFiles {
  return new PolicyFiles(join(repository, '.skein'));
}

/** Parses, validates and compiles what stands in a folder. Whatever is wrong with it, all of it is said at once. */
export async function loadPolicy(folder: string, now: number): Promise<Outcome<LoadedPolicy>> {
  const read = await readPolicySources(folder);
  if (!read.ok) return refuse('missing', `${folder} holds no policies`, read.problems, 'skein policy --help');
  const { cedar: written, schema: types, packs: tomls, entities, reviewers: named, cases: files, contracts: said } = read.sources;
  const problems: string[] = [];
  const packs = tomls.flatMap(({ file, toml }): readonly GuardrailPack[] => {
    const pack = readPack(toml);
    if (pack.ok) return [pack.pack];
    problems.push(...pack.problems.map((each) => `${file}: ${each}`));
    return [];
  });
  const cases = readCases(files, now);
  if (!cases.ok) problems.push(...cases.problems.map((each) => `tests/${each}`));
  const contracts = said.flatMap(({ file, json }): readonly Contract[] => {
    const one = readContract(json);
    if (!one.ok) problems.push(`contracts/${file}: ${one.problem}`);
    return one.ok ? [one.contract] : [];
  });
  const reviewers = Array.isArray(named) && named.length === 0 ? null : readReviewers(named);
  if (reviewers?.ok === false) problems.push(`reviewers.json: ${reviewers.problem}`);
  const engine = cedarEngine();
  const parsed = engine.parse(`${written.text}\n${guardrailPolicies(packs)}`);
  const schemaRead = engine.schemaJson(types.text);
  if (!parsed.ok)
    problems.push(
      ...parsed.problems.map(({ policy, message, line }) => `${line === null ? policy : written.at(line)}: ${message}`),
    );
  if (!schemaRead.ok)
    problems.push(...schemaRead.problems.map(({ message, line }) => `${line === null ? 'schema' : types.at(line)}: ${message}`));
  if (!parsed.ok || !schemaRead.ok || !cases.ok) return broken(folder, problems);
  problems.push(...engine.validate(parsed.policies, types.text).map(({ policy, message }) => `${policy}: ${message}`));
  const reviewerList = reviewers?.ok === true ? reviewers.reviewers : [];
  const { policies } = parsed;
  const made = makePolicySet({ policies, schema: schemaRead.json, packs, entities, reviewers: reviewerList, contracts });
  if (!made.ok) problems.push(...made.problems.map(({ policy, problem }) => `${policy}: ${problem}`));
  else problems.push(...entityTypeErrors(made.set).map((error) => `entities.json: ${error}`));
  problems.push(...packs.flatMap((pack) => reviewProblem(pack, now)));
  if (problems.length > 0 || !made.ok) return broken(folder, problems);
  const notes = reviewerList.length === 0 ? [`no reviewers.json: this set cannot be activated`] : [];
  for (const { message } of engine.checkEntities(entities, schemaRead.json))
    notes.push(`entities.json does not match the schema: ${message}`);
  const stored = {
    policies: parsed.policies,
    schema: schemaRead.json,
    packs: tomls.map(({ toml }) => toml),
    entities,
    reviewers: reviewerList,
    contracts: contracts.map(contractDocument),
  };
  const value = { set: made.set, cedar: parsed.policies, schema: schemaRead.json, entities, cases: cases.cases, notes, stored };
  return { ok: true, value };
}

const DAY_MS = 86_400_000;

function reviewProblem(pack: GuardrailPack, now: number): readonly string[] {
  const { name, owner, lastReview } = pack;
  const day = (at: number): string => new Date(at).toISOString().slice(0, 10);
  // East of Greenwich it may be tomorrow already.
  if (lastReview > now + DAY_MS)
    return [`${name}: its last_review ${day(lastReview)} is still to come: write the day when it was`];
  if (now < reviewDue(pack)) return [];
  return [`${name}: its review was due ${day(reviewDue(pack))}: ${owner} reviews it and moves last_review`];
}

function broken(folder: string, problems: readonly string[]): Outcome<never> {
  const words = problems.length === 1 ? 'one thing is wrong' : `${problems.length} things are wrong`;
  return refuse('refused', `${folder}: ${words} with these policies`, problems, 'correct them, then skein policy check');
}

/** Runs the cases and says which policies none of them reached. */
export function testPolicy({ set, cases }: LoadedPolicy): TestReport {
  const gate = createGate({ set });
  const held = new Set<string>();
  const failed = cases.flatMap(({ file, name, action, expect, reason }) => {
    const full = gate.explain(action);
    for (const each of full.held) held.add(each);
    const got = verdictOf(full);
    if (full.decision.verdict === expect && (reason === null || reason === full.decision.reason)) return [];
    const errors = full.errors.map((each) => `${each.policy}: ${each.message}`);
    return [
      { file, name, expected: reason === null ? expect : `${expect} ${reason}`, got, policies: [...full.policies, ...errors] },
    ];
  });
  const ids = set.index.policies.map((each) => each.id);
  const unreached = ids.filter((each) => !held.has(each));
  const coverage = ids.length === 0 ? 100 : Math.floor(((ids.length - unreached.length) / ids.length) * 100);
  return { cases: cases.length, failed, coverage, policies: ids.length, unreached };
}

const verdictOf = ({ decision }: PolicyDecision): string => `${decision.verdict} ${decision.reason}`;

interface RecordedDecision {
  readonly action: Action;
  /** Hash of the set that decided. */
  readonly policy: string;
  readonly verdict: string;
  readonly reason: string;
}

/** The last recorded decisions under this set instead of the one that made them. */
export function shadowPolicy({ set }: LoadedPolicy, files: PolicyFiles, max: number = REPLAYED_MAX, upTo?: number): ShadowReport {
  const recorded = files.decisions(Math.min(max, REPLAYED_MAX), upTo) as readonly RecordedDecision[];
  const own = new Set(recorded.filter(({ reason }) => reason === 'own-work').map(({ action }) => action.id));
  // Time has passed since: a review that is due now says nothing about then.
  const gate = createGate({ set, overdue: 'say', granted: ({ id }) => own.has(id) });
  const differences = recorded.flatMap(({ action, verdict, reason }) => {
    const full = gate.explain(action);
    if (full.decision.verdict === verdict) return [];
    const { id, name, principal } = action;
    return [{ id, name, principal, before: `${verdict} ${reason}`, after: verdictOf(full), policies: full.policies }];
  });
  return { replayed: recorded.length, changed: differences.length, differences: differences.slice(0, SHOWN_MAX) };
}

/** What is in force, by the signed records of their ledger alone. */
export function policyState(files: PolicyFiles): Outcome<PolicyState> {
  try {
    const changes = readPolicyLedger(files.home);
    const records = changes.map(({ record }) => record);
    const history: History = replayActivations(records, (hash) => reviewersOf(files, hash), PRIMITIVES);
    if (!history.ok) return untrusted(history.problem);
    if (history.active !== null && storedSet(files, history.active) === null)
      return untrusted(`${SET_LOST} ${history.active.slice(0, 12)}`);
    const { active, previous, signed } = history;
    return { ok: true, value: { active, previous, changes: changes.map((each, i) => ({ ...each, by: signed[i]! })) } };
  } catch (error) {
    return untrusted((error as Error).message); // a ledger that was changed, a set of another shape
  }
}

const SET_LOST = 'missing, or not what was signed: the set';

function untrusted(problem: string): Outcome<never> {
  const next = 'restore .skein from a backup; until then nothing starts here';
  return refuse('policy', 'the ledger of policies cannot be trusted', [problem], next);
}

/** For the ledger of whoever acts under it; null where none was activated or the records cannot be trusted. */
export function policyOnRecord(repository: string): { readonly set: string; readonly activation: string } | null {
  const state = policyState(policyFiles(repository));
  const last = state.ok ? state.value.changes.at(-1) : undefined;
  return last === undefined ? null : { set: last.record.policy, activation: last.leaf };
}

/** Whose signature counts now: the reviewers of the set in force. */
export function reviewersInForce(files: PolicyFiles): Outcome<readonly Reviewer[]> {
  const state = policyState(files);
  if (!state.ok) return state;
  const reviewers = state.value.active === null ? null : reviewersOf(files, state.value.active);
  if (reviewers !== null) return { ok: true, value: reviewers };
  return refuse('policy', 'no policy is in force, so nobody can hand out a capability', [], 'skein policy activate --key FILE');
}

function reviewersOf(files: PolicyFiles, hash: string): readonly Reviewer[] | null {
  return storedSet(files, hash)?.reviewers ?? null;
}

type StoredSet = Omit<PolicySetInput, 'packs' | 'contracts'> & {
  readonly packs: readonly unknown[];
  readonly contracts: readonly ContractDocument[];
};

/** A stored set whose content is what its name says, else null. */
function storedSet(files: PolicyFiles, hash: string): PolicySetInput | null {
  const stored = files.set(hash) as StoredSet | null;
  if (stored === null) return null;
  const packs = stored.packs.map(readPack).flatMap((each) => (each.ok ? [each.pack] : []));
  const contracts = stored.contracts.map(readContract).flatMap((each) => (each.ok ? [each.contract] : []));
  const { policies, schema, entities, reviewers } = stored;
  const input = { policies, schema, packs, entities, reviewers, contracts };
  return policySetHash(input) === hash ? input : null;
}

/** A stored set, compiled again. Needs no Cedar engine. */
function openStored(files: PolicyFiles, hash: string): PolicySet | null {
  const stored = storedSet(files, hash);
  const made = stored === null ? null : makePolicySet(stored);
  return made?.ok === true ? made.set : null;
}

function openSet(files: PolicyFiles): Outcome<PolicySet | null> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active } = state.value;
  const set = active === null ? null : openStored(files, active);
  return active !== null && set === null ? untrusted(`${SET_LOST} ${active.slice(0, 12)}`) : { ok: true, value: set };
}

/** The gate in force, which records what it decides; null where nothing was ever activated. */
export function openGate(files: PolicyFiles): Outcome<PolicyGate | null> {
  const opened = openSet(files);
  if (!opened.ok) return opened;
  return { ok: true, value: opened.value === null ? null : gateOf(files, opened.value) };
}

/** What somebody did where a pack asks for a halt; whether it comes to one is for the rules of halts. */
type Breached = (seen: Observed) => void;

function gateOf(files: PolicyFiles, set: PolicySet, granted?: (action: Action) => boolean, breached?: Breached): PolicyGate {
  const onDecision = (action: Action, { decision, policies, halt }: PolicyDecision): void => {
    files.recordDecision({ action, verdict: decision.verdict, reason: decision.reason, policies, policy: decision.policy });
    const detail = `${action.name} was beyond ${policies.join(', ')}`;
    if (halt) breached?.({ kind: 'breach', breach: 'limit', scope: null, source: action.principal, detail });
  };
  const capabilities = acceptedCapabilities(files, set.reviewers);
  return createGate({ set, onDecision, capabilities, ...(granted === undefined ? {} : { granted }) });
}

/**
 * The gate of a host: what it grants itself, unless the policy in force forbids it, also one that comes into force while the host is at
 * work. Refuses a host that would speak contracts which the reviewers of the policy have not seen.
 */
export function gateInForce(
  files: PolicyFiles,
  ownWork: Gate,
  spoken: () => readonly Contract[],
  breached?: Breached,
): Outcome<Gate> {
  const opened = openSet(files);
  if (!opened.ok) return opened;
  const contracts = opened.value?.contracts ?? [];
  const unseen = contracts.length === 0 ? [] : unreviewedContracts(contracts, spoken(), isOwn, succeeds);
  if (unseen.length > 0) {
    const details = unseen.map((one) => `${one.type}: ${files.putUnreviewed(one.type, contractDocument(one))}`);
    const next = 'put these files into policy/contracts; then two reviewers run skein policy activate --key FILE';
    return refuse('policy', 'two reviewers have to sign what this host would say', details, next);
  }
  return { ok: true, value: new GateInForce(files, ownWork, opened.value, breached) };
}

const LOOK_MS = 100; // how late a host may see that another policy is in force

class GateInForce implements Gate {
  readonly #files: PolicyFiles;
  readonly #ownWork: Gate;
  readonly #breached: Breached | undefined;
  #gate: Gate;
  #version: string;
  #lookedAt = performance.now();

  constructor(files: PolicyFiles, ownWork: Gate, set: PolicySet | null, breached?: Breached) {
    this.#breached = breached;
    this.#files = files;
    this.#ownWork = ownWork;
    this.#version = policyVersion(files.home);
    this.#gate = this.#under(set);
  }

  /** Looks less often than a decision, so that the hash asked for right after one is that of the decision. */
  get policy(): string {
    return this.#current(2 * LOOK_MS).policy;
  }

  decide(action: Action): Decision {
    return this.#current(LOOK_MS).decide(action);
  }

  #current(age: number): Gate {
    const now = performance.now();
    if (now - this.#lookedAt < age) return this.#gate;
    this.#lookedAt = now;
    const version = policyVersion(this.#files.home);
    if (version === this.#version) return this.#gate;
    this.#version = version;
    const opened = openSet(this.#files);
    return (this.#gate = opened.ok ? this.#under(opened.value) : UNTRUSTED);
  }

  #under(set: PolicySet | null): Gate {
    const granted = (action: Action): boolean => this.#ownWork.decide(action).verdict === 'allow';
    return set === null ? this.#unruled() : gateOf(this.#files, set, granted, this.#breached);
  }

  /** Effects are kept all the same, so that the first set, too, can be tried on what was done here. */
  #unruled(): Gate {
    const { policy } = this.#ownWork;
    return {
      policy,
      decide: (action) => {
        const decision = this.#ownWork.decide(action);
        const { verdict, reason } = decision;
        if (action.kind === 'effect')
          this.#files.recordDecision({ action, verdict, reason, policies: [], policy }, verdict === 'allow');
        return decision;
      },
    };
  }
}

/** Nobody can say what is in force. */
const UNTRUSTED: Gate = {
  policy: 'untrusted',
  decide: ({ kind, id }) => ({ verdict: 'deny', id: `${kind}/${id}`, policy: 'untrusted', reason: 'policy-untrusted' }),
};

const isOwn = ({ type, hash }: Contract): boolean => CATALOGUE.some(([, own]) => own.type === type && own.hash === hash);

const succeeds = (contract: Contract, reviewed: Contract): boolean => isOwn(contract) && RELEASED_EDITIONS.has(reviewed.hash);

export interface ActivateOptions {
  /** Private key of the reviewer, PEM. */
  readonly key: string;
  readonly now: number;
  /** Random requests put to both evaluators; reviewers sign the number. */
  readonly compared?: number;
}

/** The whole way of a set into force. Signed by one reviewer it is proposed; signed by two it is active. */
export async function activatePolicy(
  loaded: LoadedPolicy,
  files: PolicyFiles,
  options: ActivateOptions,
): Promise<Outcome<ActivationReport>> {
  const { set } = loaded;
  const compared = options.compared ?? COMPARED;
  const state = policyState(files);
  if (!state.ok) return state;
  const { active: previous, changes } = state.value;
  if (previous === set.hash)
    return refuse('usage', `policy ${set.hash.slice(0, 12)} is in force already`, [], 'skein policy explain');
  const reviewers = previous === null ? set.reviewers : (reviewersOf(files, previous) ?? []);
  const signer = signerOf(options.key, reviewers);
  if (!signer.ok) return signer;
  const tested = testPolicy(loaded);
  if (tested.failed.length > 0)
    return refuse('refused', `${tested.failed.length} of ${tested.cases} cases fail`, [], 'skein policy test');
  if (tested.coverage < COVERAGE_MIN)
    return refuse(
      'refused',
      `the cases reach ${tested.coverage} % of the policies, not ${COVERAGE_MIN} %`,
      tested.unreached,
      'write cases for them',
    );
  const difference = compareWithEngine(loaded, compared);
  if (difference !== null)
    return refuse('refused', 'compiled policies and the Cedar engine differ', [difference], 'report it; this set stays inactive');
  const contracts = contractChanges((previous === null ? null : storedSet(files, previous))?.contracts ?? [], set.contracts);
  const breaking = contracts.flatMap(({ problem }) => problem ?? []);
  const { exchangeContracts } = await import('./exchange-contracts.ts'); // the only one here who simulates
  const exchanged = exchangeContracts(breaking.length === 0 ? contracts : [], set.hash);
  const unfit = [...breaking, ...exchanged.refused];
  if (unfit.length > 0) return refuse('refused', 'contracts changed so that hosts would not understand each other', unfit, CHECK);
  const proposal = files.proposal(set.hash) as {
    readonly evidence: Evidence;
    readonly previous: string | null;
    readonly signatures: readonly ReviewSignature[];
    readonly decided: number;
  } | null;
  // Hosts at work go on deciding: the second reviewer tries what the first one tried, or they would never sign the same.
  const decided = proposal?.previous === previous ? proposal.decided : files.decided;
  const shadow = shadowPolicy(loaded, files, REPLAYED_MAX, decided);
  const evidence: Evidence = {
    policies: tested.policies,
    requestsCompared: compared,
    cases: tested.cases,
    coverage: tested.coverage,
    decisionsReplayed: shadow.replayed,
    decisionsChanged: shadow.changed,
    contractsChanged: contracts.length,
    messagesExchanged: exchanged.messages,
  };
  // Another state or other evidence: what was signed before was something else.
  const same =
    proposal !== null && proposal.previous === previous && JSON.stringify(proposal.evidence) === JSON.stringify(evidence);
  const change = { kind: 'activate', policy: set.hash, previous, evidence } as const;
  const own = signer.value(change);
  const signatures = [...(same ? proposal.signatures : []).filter(({ key }) => key !== own.key), own];
  const signed = validReviews(change, signatures, reviewers, PRIMITIVES);
  files.putSet(set.hash, loaded.stored);
  if (reviewersOf(files, set.hash) === null)
    return refuse('refused', 'the stored set is not what was compiled', [], 'report it; nothing was activated');
  const active = signed.length >= SIGNATURES_MIN;
  if (!active) files.putProposal(set.hash, { previous, evidence, signatures, decided });
  else if (!(await appendPolicy(files.home, { ...change, signatures, at: options.now }, changes.length))) return overtaken();
  return { ok: true, value: { policy: set.hash, previous, active, signed, needed: SIGNATURES_MIN, evidence } };
}

const CHECK = 'skein contracts check <old> <new> shows what breaks';

function overtaken(): Outcome<never> {
  return refuse('refused', 'another change of policy came first', [], 'skein policy explain, then the same again');
}

/** Back to what was in force before, at once and by one reviewer: two had signed it. */
export async function rollbackPolicy(files: PolicyFiles, { key, now }: ActivateOptions): Promise<Outcome<ActivationReport>> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active, previous, changes } = state.value;
  if (active === null || previous === null)
    return refuse(
      'refused',
      'no other policy was in force before',
      [],
      'correct the set; two reviewers activate it in its place',
    );
  const change = { kind: 'rollback', policy: previous, previous: active, evidence: null } as const;
  const reviewers = reviewersOf(files, active) ?? [];
  const signer = signerOf(key, reviewers);
  if (!signer.ok) return signer;
  const signatures = [signer.value(change)];
  const record: ActivationRecord = { ...change, signatures, at: now };
  if (!(await appendPolicy(files.home, record, changes.length))) return overtaken();
  const signed = validReviews(change, signatures, reviewers, PRIMITIVES);
  return { ok: true, value: { policy: previous, previous: active, active: true, signed, needed: 1, evidence: null } };
}

type Signer = (change: Parameters<typeof reviewStatement>[0]) => ReviewSignature;

function signerOf(path: string, reviewers: readonly Reviewer[]): Outcome<Signer> {
  const key = readReviewerKey(path);
  if (typeof key === 'string') return refuse('missing', key, [], 'openssl genpkey -algorithm ed25519 -out reviewer.pem');
  if (!reviewers.some((each) => each.key === key.publicKey)) {
    const who = reviewers.map((each) => `${each.name} ${each.key}`);
    return refuse('policy', `${key.publicKey} is no reviewer of the policy in force`, who, 'one of these signs');
  }
  return { ok: true, value: (change) => ({ key: key.publicKey, signature: key.sign(reviewStatement(change)) }) };
}

export interface PolicyExplanation {
  readonly policy: string;
  /** Else it is the set of the folder. */
  readonly inForce: boolean;
  readonly decisions: readonly {
    readonly name: string;
    readonly verdict: string;
    readonly reason: string;
    readonly policies: readonly { readonly id: string; readonly text: string }[];
    readonly errors: PolicyDecision['errors'];
    readonly trims: PolicyDecision['trims'];
    readonly halt: boolean;
  }[];
}

/** A deed that was decided here, by the id that whoever was refused has read: `effect/...@<policy>`. */
export function decidedCase(files: PolicyFiles, decision: string): { readonly deed: PolicyCase; readonly policy: string } | null {
  const [id] = decision.split('@');
  const recorded = files.decisions(Infinity) as readonly RecordedDecision[];
  const found = recorded.findLast(({ action }) => `${action.kind}/${action.id}` === id);
  if (found === undefined) return null;
  const { action, policy } = found;
  return { deed: { file: '', name: action.name, action, expect: 'allow', reason: null }, policy };
}

/**
 * Why this set answers these deeds as it does: the one in force unless another is named; where nothing is in force, that of the folder.
 */
export async function explainCases(
  files: PolicyFiles,
  folder: string,
  cases: readonly PolicyCase[],
  now: number,
  policy: string | null = null,
): Promise<Outcome<PolicyExplanation>> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active } = state.value;
  const asked = policy !== null && storedSet(files, policy) !== null ? policy : active;
  const loaded = asked === null ? await loadPolicy(folder, now) : null;
  if (loaded?.ok === false) return loaded;
  const set = asked === null ? loaded!.value.set : openStored(files, asked)!;
  const stored = asked === null ? loaded!.value.stored : files.set(asked);
  const texts = new Map((stored as { readonly policies: readonly CedarPolicy[] }).policies.map(({ id, text }) => [id, text]));
  const gate = createGate({ set, capabilities: acceptedCapabilities(files, set.reviewers) });
  const decisions = cases.map(({ name, action }) => {
    const { decision, policies, errors, trims, halt } = gate.explain(action);
    const quoted = policies.map((id) => ({ id, text: texts.get(id) ?? '' }));
    return { name, verdict: decision.verdict, reason: decision.reason, policies: quoted, errors, trims, halt };
  });
  return { ok: true, value: { policy: set.hash, inForce: asked !== null && asked === active, decisions } };
}
