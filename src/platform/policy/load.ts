/**
 * Parses, validates and compiles a policy directory with the Cedar engine. The directory has Cedar
 * rules and their schema, entities, reviewers, contracts, test cases and guardrail packs. A pack is
 * a TOML file of limits from which Cedar rules are generated; it has an owner and must be reviewed
 * periodically.
 */
import {
  contractDocument,
  entityTypeErrors,
  type GuardrailPack,
  guardrailPolicies,
  makePolicySet,
  type PolicySet,
  readContract,
  readPack,
  readReviewers,
  reviewDue,
  unenforcedKeys,
} from '../../core/governance/index.ts';
import { checkArgument, is } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { CedarPolicy } from '../../runtime/embedded/index.ts';
import { cedarEngine } from '../../runtime/embedded/policy/cedar.ts';
import { readPolicySources } from '../../runtime/embedded/policy/files.ts';
import { type PolicyCase, readCases } from './cases.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';

/** A valid, compiled policy directory. */
export interface LoadedPolicy {
  /** The compiled set, with its hash. */
  readonly set: PolicySet;
  /** The parsed policies, including those generated from guardrail packs. */
  readonly cedar: readonly CedarPolicy[];
  /** The schema in Cedar's JSON format. */
  readonly schema: unknown;
  /** The contents of `entities.json`. */
  readonly entities: unknown;
  /** The test cases in `tests/`. */
  readonly cases: readonly PolicyCase[];
  /** Warnings that do not make the set invalid. */
  readonly notes: readonly string[];
  /** The form in which the set is stored under its hash. */
  readonly stored: unknown;
}

/**
 * Parses, validates and compiles a policy directory, and reports all errors together. `now` is in
 * milliseconds since the epoch.
 */
export async function loadPolicy(folder: string, now: number): Promise<Outcome<LoadedPolicy>> {
  checkArgument('loadPolicy', 'folder', folder, is.path);
  const read = await readPolicySources(folder);
  if (!read.ok) {
    return refuse({
      kind: 'missing',
      what: `cannot load policies from ${folder}`,
      details: read.problems,
      next: 'skein policy --help',
    });
  }

  const {
    cedar: policySource,
    schema: schemaSource,
    packs: packFiles,
    entities,
    reviewers: reviewersJson,
    cases: caseFiles,
    contracts: contractFiles,
  } = read.sources;

  const problems: string[] = [];
  const packs = packFiles.flatMap(({ file, toml }): readonly GuardrailPack[] => {
    const pack = readPack(toml);
    const faults = pack.ok
      ? unenforcedKeys(pack.pack).map((key) => `${key} would not be enforced: remove it`)
      : pack.problems;
    problems.push(...faults.map((each) => `${file}: ${each}`));
    return pack.ok ? [pack.pack] : [];
  });
  const cases = readCases(caseFiles, now);
  if (!cases.ok) problems.push(...cases.problems.map((each) => `tests/${each}`));
  const contracts = contractFiles.flatMap(({ file, json }): readonly Contract[] => {
    const one = readContract(json);
    if (!one.ok) problems.push(`contracts/${file}: ${one.problem}`);
    return one.ok ? [one.contract] : [];
  });
  const reviewers =
    Array.isArray(reviewersJson) && reviewersJson.length === 0
      ? null
      : readReviewers(reviewersJson);
  if (reviewers?.ok === false) problems.push(`reviewers.json: ${reviewers.problem}`);

  const engine = cedarEngine();
  const parsed = engine.parse(`${policySource.text}\n${guardrailPolicies(packs)}`);
  const schemaRead = engine.schemaJson(schemaSource.text);
  if (!parsed.ok) {
    problems.push(
      ...parsed.problems.map(
        ({ policy, message, line }) =>
          `${line === null ? policy : policySource.at(line)}: ${message}`,
      ),
    );
  }
  if (!schemaRead.ok) {
    problems.push(
      ...schemaRead.problems.map(
        ({ message, line }) => `${line === null ? 'schema' : schemaSource.at(line)}: ${message}`,
      ),
    );
  }
  if (!parsed.ok || !schemaRead.ok || !cases.ok) return invalidPolicySet(folder, problems);

  problems.push(
    ...engine
      .validate(parsed.policies, schemaSource.text)
      .map(({ policy, message }) => `${policy}: ${message}`),
  );
  problems.push(...misplacedApprovals(parsed.policies));
  const reviewerList = reviewers?.ok === true ? reviewers.reviewers : [];
  const { policies } = parsed;
  const compiled = makePolicySet({
    policies,
    schema: schemaRead.json,
    packs,
    entities,
    reviewers: reviewerList,
    contracts,
  });
  if (!compiled.ok) {
    problems.push(...compiled.problems.map(({ policy, problem }) => `${policy}: ${problem}`));
  } else {
    problems.push(...entityTypeErrors(compiled.set).map((error) => `entities.json: ${error}`));
  }
  problems.push(...packs.flatMap((pack) => reviewProblem(pack, now)));
  if (problems.length > 0 || !compiled.ok) return invalidPolicySet(folder, problems);

  const notes =
    reviewerList.length === 0 ? [`no reviewers.json: this set cannot be activated`] : [];
  for (const name of read.sources.empty) {
    notes.push(`${name} has no rule, so it permits and forbids nothing`);
  }
  for (const { message } of engine.checkEntities(entities, schemaRead.json)) {
    notes.push(`entities.json does not match the schema: ${message}`);
  }

  const stored = {
    policies: parsed.policies,
    schema: schemaRead.json,
    packs: packFiles.map(({ toml }) => toml),
    entities,
    reviewers: reviewerList,
    contracts: contracts.map(contractDocument),
  };
  const value = {
    set: compiled.set,
    cedar: parsed.policies,
    schema: schemaRead.json,
    entities,
    cases: cases.cases,
    notes,
    stored,
  };
  return { ok: true, value };
}

/**
 * Reports `@approval` on a `permit`, where it would have no effect and the request would pass
 * without approval.
 */
function misplacedApprovals(policies: readonly CedarPolicy[]): readonly string[] {
  return policies.flatMap(({ id, json }) => {
    const { effect, annotations = {} } = json as {
      readonly effect: string;
      readonly annotations?: object;
    };
    return effect === 'permit' && 'approval' in annotations
      ? [`${id}: @approval belongs on a forbid, not on a permit`]
      : [];
  });
}

const DAY_MS = 86_400_000;

/** Reports a pack whose review is overdue, or whose last review is dated in the future. */
function reviewProblem(pack: GuardrailPack, now: number): readonly string[] {
  const { name, owner, lastReview } = pack;
  const day = (at: number): string => new Date(at).toISOString().slice(0, 10);
  // Allow one day of slack for time zones that are ahead of UTC.
  if (lastReview > now + DAY_MS) {
    return [
      `${name}: last_review ${day(lastReview)} is in the future: set it to the date of the last review`,
    ];
  }
  if (now < reviewDue(pack)) return [];
  return [
    `${name}: its review was due ${day(reviewDue(pack))}: ${owner} must review it and update last_review`,
  ];
}

function invalidPolicySet(folder: string, problems: readonly string[]): Outcome<never> {
  const errorCount = problems.length === 1 ? '1 error' : `${problems.length} errors`;
  return refuse({
    kind: 'refused',
    what: `${folder}: ${errorCount} in the policy set`,
    details: problems,
    next: 'fix the errors, then run skein policy check',
  });
}
