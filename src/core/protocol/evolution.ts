/**
 * Checks whether two versions of a contract are compatible, and derives the version bump that the
 * change needs. The answer `yes` is backed by a proof, and `no` by a counterexample that one
 * compiled validator accepts and the other rejects. Anything else is `unsure`, which counts as
 * incompatible.
 *
 * There are two modes. `strict` compares the sets of valid documents. `live` models running hosts,
 * where the consumer first *projects* a message, that is, drops the fields that it does not know. A
 * change that fails in `live` mode needs a new major version.
 *
 * A `Bundle` is a schema together with the definitions that its references point to. Fields named
 * `of` hold a bundle, and a `Part` is one subschema of it. In a comparison, `inner` is the
 * producer's schema and `outer` is the consumer's. A contract's *terms* are its delivery options.
 */
import { sortedJson } from '../kernel/index.ts';
import { type ContractTerms, normalizeSchema } from './schemas/contract.ts';
import { isProjectable, openClosedObjects, Projector } from './schemas/contract-projection.ts';
import { Effort, type Part, Undecided } from './evolution/clauses.ts';
import { Inclusion, type NotShown } from './evolution/inclusion.ts';
import { FEW, MANY, Samples } from './evolution/samples.ts';
import { bundle, type Bundle, isSchemaObject } from './schemas/json-schema.ts';
import { type Checker, validatorLibrary } from './schemas/schema.ts';

/**
 * One version of a contract. `terms` may be incomplete, and only the options that both versions
 * give are compared.
 */
export interface Version {
  readonly schema: unknown;
  readonly terms?: Partial<ContractTerms>;
}

export type CompatibilityAnswer =
  | { readonly answer: 'yes' }
  | {
      readonly answer: 'no';
      /**
       * The location and the violated rule, as reported by the validator that rejected the
       * counterexample.
       */
      readonly path: string;
      readonly rule: string;
      /**
       * A verified document that the producer may send and the consumer rejects. Null if a contract
       * option causes the incompatibility.
       */
      readonly counterExample: unknown;
    }
  | { readonly answer: 'unsure'; readonly path: string; readonly rule: string };

export interface Compatibility {
  /** Whether new consumers can read every old document. */
  readonly backward: CompatibilityAnswer;
  /** Whether old consumers can read every new document. */
  readonly forward: CompatibilityAnswer;
  /** True if both are `yes`. */
  readonly full: boolean;
}

export type Bump = 'none' | 'patch' | 'minor' | 'major';

export interface Evolution {
  readonly strict: Compatibility;
  readonly live: Compatibility;
  /**
   * `none`: identical. `patch`: the same documents are valid. `minor`: old and new hosts
   * interoperate. `major`: a new vN is needed.
   */
  readonly bump: Bump;
  /** The contract options that differ, each with the bump that it requires. */
  readonly terms: readonly {
    readonly term: keyof ContractTerms;
    readonly bump: Bump;
    readonly why: string;
  }[];
}

/**
 * The step limit of one proof or search. Two schemas with a few hundred keywords need a few
 * thousand steps.
 */
const EFFORT_MAX = 60_000;
/** The most candidates to try while shrinking a counterexample. */
const SHRINK_MAX = 400;

export function compareVersions(before: Version, after: Version): Evolution {
  const old = new CompiledSchema(before.schema);
  const current = new CompiledSchema(after.schema);
  const terms = compareTerms(before.terms ?? {}, after.terms ?? {});
  const strict = checkBothDirections(old, current, 'strict');
  const live = applyOptionChanges(checkBothDirections(old, current, 'live'), terms);
  const same =
    strict.full && schemaText(before.schema) === schemaText(after.schema) && terms.length === 0;
  const termsBump = terms.reduce<Bump>(
    (most, { bump }) => (RANK[bump] > RANK[most] ? bump : most),
    'patch',
  );
  const bump: Bump = same
    ? 'none'
    : !live.full
      ? 'major'
      : strict.full
        ? termsBump
        : termsBump === 'major'
          ? 'major'
          : 'minor';
  return { strict, live, bump, terms };
}

const RANK: Readonly<Record<Bump, number>> = { none: 0, patch: 1, minor: 2, major: 3 };

function checkBothDirections(
  old: CompiledSchema,
  current: CompiledSchema,
  mode: 'strict' | 'live',
): Compatibility {
  const backward = checkInclusion(old, current, mode);
  const forward = checkInclusion(current, old, mode);
  return { backward, forward, full: backward.answer === 'yes' && forward.answer === 'yes' };
}

/** One of the compared schemas, with its compiled validator and projector. */
class CompiledSchema {
  readonly schema: unknown;
  readonly of: Bundle;
  readonly projector: Projector;
  /** Why the schema could not be compiled, or null if it was. */
  readonly malformed: string | null;
  readonly #compiled: Checker;

  constructor(schema: unknown) {
    this.schema = schema;
    this.of = bundle(schema);
    this.projector = new Projector(this.of);
    let malformed = this.of.malformed;
    let compiled = validatorLibrary().Compile({});
    try {
      if (malformed === null) compiled = validatorLibrary().Compile(schema as object);
    } catch (error) {
      malformed = (error as Error).message; // for example, an invalid regular expression
    }
    this.malformed = malformed;
    this.#compiled = compiled;
  }

  canWrite(document: unknown): boolean {
    return this.#compiled.Check(document);
  }

  canRead(document: unknown, mode: 'strict' | 'live'): boolean {
    return (
      this.#compiled.Check(document) ||
      (mode === 'live' && this.#compiled.Check(this.projector.project(document).value))
    );
  }

  explain(
    document: unknown,
    mode: 'strict' | 'live',
  ): { readonly path: string; readonly rule: string } {
    const received = mode === 'live' ? this.projector.project(document).value : document;
    const [first] = this.#compiled.Errors(received)[1];
    const rule =
      first?.message === 'schema is false'
        ? 'is not allowed by the schema'
        : (first?.message ?? 'is rejected');
    return { path: first?.instancePath || '/', rule };
  }
}

/**
 * Whether a consumer with the schema `consumer` accepts everything that a producer with the schema
 * `producer` may send.
 */
function checkInclusion(
  producer: CompiledSchema,
  consumer: CompiledSchema,
  mode: 'strict' | 'live',
): CompatibilityAnswer {
  const malformed = producer.malformed ?? consumer.malformed;
  if (malformed !== null) return { answer: 'unsure', path: '/', rule: malformed };
  if (
    schemaText(normalizeSchema(producer.schema)) === schemaText(normalizeSchema(consumer.schema))
  ) {
    return { answer: 'yes' };
  }
  if (hasUntypedUnevaluated(producer.schema) || hasUntypedUnevaluated(consumer.schema)) {
    return {
      answer: 'unsure',
      path: '/',
      rule: 'unevaluatedProperties can only be compared together with `type: object`',
    };
  }
  // `trouble` lists the schema features that the prover does not support. If there are any, the
  // proof is skipped, and only the search for a counterexample runs.
  const trouble = [...producer.of.trouble, ...consumer.of.trouble];
  let unproven: NotShown | null = { path: '', rule: trouble[0] ?? '' };
  const part = (of: Bundle): Part[] => [{ schema: of.root, of }];
  if (trouble.length === 0) {
    unproven = proveInclusion(part(producer.of), part(consumer.of));
    // The strict proof failed, but a live consumer drops unknown fields and so accepts more. If
    // `isProjectable` holds, it accepts exactly what its schema accepts without
    // `additionalProperties: false`, so try the proof against that.
    if (unproven !== null && mode === 'live' && isProjectable(consumer.of)) {
      const live = proveInclusion(part(producer.of), part(openClosedObjects(consumer.of)));
      unproven = live;
    }
    if (unproven === null) return { answer: 'yes' };
  }
  const isCounterExample = (document: unknown): boolean =>
    producer.canWrite(document) && !consumer.canRead(document, mode);
  const found = findCounterExample(part(producer.of), part(consumer.of), isCounterExample);
  if (found === null) return { answer: 'unsure', path: unproven.path || '/', rule: unproven.rule };
  const counterExample = shrink(found.document, isCounterExample);
  return { answer: 'no', ...consumer.explain(counterExample, mode), counterExample };
}

/**
 * Whether the schema has `unevaluatedProperties` without `type: object`. The compiled validators
 * wrongly apply that keyword to arrays too, so their rejections would not be valid counterexamples.
 */
function hasUntypedUnevaluated(schema: unknown): boolean {
  let found = false;
  JSON.stringify(
    schema,
    function replacer(this: { readonly type?: unknown }, key: string, value: unknown) {
      found ||= key === 'unevaluatedProperties' && this.type !== 'object';
      return value;
    },
  );
  return found;
}

/**
 * Tries to prove that every document of `inner` is valid under `outer`. Returns null on success,
 * and otherwise where the proof failed.
 */
function proveInclusion(inner: readonly Part[], outer: readonly Part[]): NotShown | null {
  try {
    return new Inclusion(new Effort(EFFORT_MAX)).prove(inner, outer);
  } catch (error) {
    if (error instanceof Undecided) return { path: '', rule: error.message };
    if (error instanceof RangeError) return { path: '', rule: 'too many nested alternatives' };
    throw error;
  }
}

/**
 * Looks for a counterexample among generated documents, first in a small sample and then in a large
 * one.
 */
function findCounterExample(
  inner: readonly Part[],
  outer: readonly Part[],
  isCounterExample: (document: unknown) => boolean,
): { readonly document: unknown } | null {
  for (const size of [FEW, MANY]) {
    const document = new Samples(new Effort(EFFORT_MAX), size)
      .documents(inner, outer)
      .find(isCounterExample);
    if (document !== undefined) return { document };
  }
  return null;
}

/**
 * Generates up to `max` valid documents near the schema's boundaries. The result is empty if none
 * was found.
 */
export function sampleDocuments(schema: unknown, max: number): readonly unknown[] {
  const side = new CompiledSchema(schema);
  const part: Part[] = [{ schema: side.of.root, of: side.of }];
  if (side.malformed !== null) return [];
  return new Samples(new Effort(EFFORT_MAX), FEW)
    .documents(part, part)
    .filter((document) => side.canWrite(document))
    .slice(0, max);
}

/** Shrinks a counterexample by removing one property or item at a time. */
function shrink(document: unknown, isCounterExample: (document: unknown) => boolean): unknown {
  let best = document;
  let tries = 0;
  const smallerVariants = (value: unknown): unknown[] => {
    if (Array.isArray(value)) {
      const withOneRemoved = value.map((_, i) => value.filter((__, j) => i !== j));
      return [
        ...withOneRemoved,
        ...value.flatMap((each, i) => smallerVariants(each).map((one) => value.with(i, one))),
      ];
    }
    if (!isSchemaObject(value)) return [];
    const entries = Object.entries(value);
    const less = entries.map(([name]) =>
      Object.fromEntries(entries.filter(([other]) => other !== name)),
    );
    const withOneShrunk = entries.flatMap(([name, each]) =>
      smallerVariants(each).map((one) =>
        Object.fromEntries(entries.map(([other, was]) => [other, other === name ? one : was])),
      ),
    );
    return [...less, ...withOneShrunk];
  };
  for (;;) {
    const next = smallerVariants(best)
      .slice(0, SHRINK_MAX)
      .find((each) => {
        tries += 1;
        return tries <= SHRINK_MAX && isCounterExample(each);
      });
    if (next === undefined) return best;
    best = next;
  }
}

// ---- contract options ----

type TermChange = Evolution['terms'][number];

const TERM_RULES: { readonly [K in keyof ContractTerms]: readonly [bump: Bump, why: string] } = {
  minor: ['none', 'the minor version number'],
  durability: ['major', 'one side would wait for an acknowledgement that the other does not send'],
  signing: ['major', "one side would reject the other's signatures"],
  risk: ['major', 'one side would require an approval that the other does not attach'],
  orderingKey: ['major', 'the same messages would go to different buckets, so their order is lost'],
  idempotency: ['major', 'the two sides would disagree on which messages are duplicates'],
  ttlMin: ['major', 'one side would reject a ttl that the other allows'],
  ttlMax: ['major', 'one side would reject a ttl that the other allows'],
  journal: ['minor', 'replay would cover different messages'],
  p50: ['minor', 'only the latency target changes'],
  p95: ['minor', 'only the latency target changes'],
};

/** Compares the options that both sides specify. */
function compareTerms(old: Partial<ContractTerms>, current: Partial<ContractTerms>): TermChange[] {
  return (Object.keys(TERM_RULES) as (keyof ContractTerms)[]).flatMap((term) => {
    if (
      term === 'minor' ||
      old[term] === undefined ||
      current[term] === undefined ||
      old[term] === current[term]
    ) {
      return [];
    }
    const [bump, why] = TERM_RULES[term];
    return [
      { term, bump, why: `${term} ${String(old[term])} -> ${String(current[term])}: ${why}` },
    ];
  });
}

/** Changes each `yes` to `no` if a changed contract option breaks compatibility. */
function applyOptionChanges(live: Compatibility, terms: readonly TermChange[]): Compatibility {
  const breaking = terms.find(({ bump }) => bump === 'major');
  if (breaking === undefined) return live;
  const no: CompatibilityAnswer = {
    answer: 'no',
    path: `terms/${breaking.term}`,
    rule: breaking.why,
    counterExample: null,
  };
  const overrideYes = (answer: CompatibilityAnswer): CompatibilityAnswer =>
    answer.answer === 'yes' ? no : answer;
  return { backward: overrideYes(live.backward), forward: overrideYes(live.forward), full: false };
}

/**
 * A text that is equal for equal schemas. Canonical JSON is not used, because it throws for values
 * that are not plain JSON.
 */
function schemaText(schema: unknown): string {
  return sortedJson(schema ?? true);
}
