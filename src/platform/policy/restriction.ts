/**
 * Loads a restriction: a Cedar policy that a program supplies in its own code. It needs no
 * reviewers because it can only forbid or require approval. It is validated against a schema made
 * from the program's contracts, so a rule that could never match is an error.
 */
import { readFileSync } from 'node:fs';
import { decodeText } from '../../core/kernel/decode-text.ts';
import { contractName } from '../../core/structures/plain-names.ts';
import { createGate, makePolicySet, type PolicyGate } from '../../core/governance/index.ts';
import { errorMessage, nearest } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { CedarPolicy, CedarProblem } from '../../runtime/embedded/index.ts';
import { cedarEngine } from '../../runtime/embedded/policy/cedar.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';
import {
  type CedarRecord,
  type CedarType,
  toCedarType,
  withDecimalFields,
} from './contract-schema.ts';

/** The messages, senders, receivers and handlers that the policy can refer to. */
export interface Vocabulary {
  readonly messages: readonly {
    readonly contract: Contract;
    readonly senders: readonly string[];
    readonly receivers: readonly string[];
    /** Whether the agents of other fleets can call it. */
    readonly isOffered?: boolean;
  }[];
  /** Whether this can be the name of another fleet's agent. */
  readonly isForeignAgent?: (name: string) => boolean;
  /** For each agent, the activity that starts its handler and the contracts that it accepts. */
  readonly handlers: readonly {
    readonly activity: string;
    readonly agent: string;
    readonly inputs: readonly Contract[];
  }[];
  /** The trust level of each sender and receiver. */
  readonly trust: ReadonlyMap<string, number>;
}

interface PolicyJson {
  readonly effect: string;
  readonly annotations?: Readonly<Record<string, unknown>>;
  readonly principal: Scope;
  readonly action: Scope;
  readonly resource: Scope;
}

/** An expression in Cedar's JSON format, which may read an attribute. */
interface Operand {
  readonly '.'?: { readonly attr: string };
}

const DECIMAL_METHODS: ReadonlySet<string> = new Set([
  'lessThan',
  'lessThanOrEqual',
  'greaterThan',
  'greaterThanOrEqual',
]);

interface Scope {
  readonly entity?: { readonly id: string };
}

/**
 * Compiles the policy into a gate. `source` is Cedar text, a path that ends in `.cedar`, or a file
 * URL. `owner` names the program in errors.
 */
export function loadRestriction(
  owner: string,
  source: string | URL,
  vocabulary: Vocabulary,
): Outcome<PolicyGate> {
  const isFile = typeof source !== 'string' || /^[^\n;]*\.cedar$/.test(source);
  let text: string;
  try {
    text = isFile ? decodeText(readFileSync(source), String(source)) : source;
  } catch (error) {
    const next = "pass Cedar text, or a file such as new URL('policy.cedar', import.meta.url)";
    return refuse({
      kind: 'missing',
      what: `cannot read the policy of ${owner}`,
      details: [errorMessage(error)],
      next,
    });
  }
  const invalid = (problems: readonly string[]): Outcome<never> =>
    refuse({
      kind: 'usage',
      what: `the policy of ${owner} is invalid`,
      details: [...new Set(problems)],
      next: 'see docs/guides/policy.md for examples',
    });
  const engine = cedarEngine();
  const parsed = engine.parse(text);
  if (!parsed.ok) {
    return invalid(
      parsed.problems.map(({ line, message }) =>
        line === null ? message : `line ${line}: ${message}`,
      ),
    );
  }
  const { policies } = parsed;
  if (policies.length === 0) {
    return invalid([
      `${isFile ? String(source) : 'it'} has no rule, so it would restrict nothing: write one, or remove the option "policy"`,
    ]);
  }
  const mistakes = policies.flatMap((policy) =>
    findMistakes(policy, vocabulary).map((mistake) => `${policy.id}: ${mistake}`),
  );
  if (mistakes.length > 0) return invalid(mistakes);
  let schema = buildCedarSchema(vocabulary, new Set());
  let problems = engine.validate(policies, schema);
  // A string field is read as a decimal if a rule compares it as one, which would otherwise be a
  // type error.
  if (problems.length > 0) {
    schema = buildCedarSchema(
      vocabulary,
      new Set(policies.flatMap(({ json }) => fieldsComparedAsDecimals(json))),
    );
    problems = engine.validate(policies, schema);
  }
  if (problems.length > 0) return invalid(problems.map(explainProblem));
  const entities = [...vocabulary.trust].flatMap(([id, trust]) =>
    ['Agent', 'Resource'].map((type) => ({ uid: { type, id }, attrs: { trust }, parents: [] })),
  );
  const compiled = makePolicySet({
    policies,
    schema,
    packs: [],
    entities,
    reviewers: [],
    contracts: [],
  });
  if (!compiled.ok) {
    return invalid(compiled.problems.map(({ policy, problem }) => `${policy}: ${problem}`));
  }
  // Every action counts as `granted`, so it needs no `permit`. Only the `forbid` rules have an
  // effect.
  return { ok: true, value: createGate({ set: compiled.set, granted: () => true }) };
}

/**
 * Builds a Cedar schema with one action for each message type, and one action `do <activity>` for
 * each handler. The message's data appears under `context.input`.
 */
function buildCedarSchema(
  { messages, handlers }: Vocabulary,
  decimalFields: ReadonlySet<string>,
): object {
  const record = (attributes: CedarRecord['attributes']): CedarRecord => ({
    type: 'Record',
    attributes,
  });
  const optional = (name: string, type: CedarType | null): CedarRecord['attributes'] =>
    type === null ? {} : { [name]: type };
  const action = (data: CedarRecord): object => {
    const input = withDecimalFields(data, decimalFields);
    const attributes = {
      input,
      at: { type: 'Extension', name: 'datetime' },
      retried: { type: 'Boolean' },
    };
    return {
      appliesTo: {
        principalTypes: ['Agent'],
        resourceTypes: ['Resource'],
        context: { type: 'Record', attributes },
      },
    };
  };
  const actions = [
    ...messages.map(({ contract }) => {
      const type = toCedarType([contract.schema]);
      return [
        contract.type,
        action(type?.type === 'Record' ? type : record(optional('value', type))),
      ] as const;
    }),
    ...handlers.map(({ activity, inputs }) => {
      const data = optional('data', toCedarType(inputs.map(({ schema }) => schema)));
      return [
        `do ${activity}`,
        action(record({ message: record({ type: { type: 'String' }, ...data }) })),
      ] as const;
    }),
  ];
  const party = { shape: record({ trust: { type: 'Long' } }) };
  return {
    '': { entityTypes: { Agent: party, Resource: party }, actions: Object.fromEntries(actions) },
  };
}

/**
 * Finds the mistakes that Cedar's validator misses: a permit, a misspelled name or annotation, and
 * an impossible sender or receiver.
 */
function findMistakes(
  { json }: CedarPolicy,
  { messages, handlers, isForeignAgent }: Vocabulary,
): readonly string[] {
  const { effect, annotations = {}, principal, action, resource } = json as PolicyJson;
  if (effect !== 'forbid') {
    return [
      'this policy can only restrict: write forbid, with @approval("why") to require approval',
    ];
  }
  const misspelled = Object.keys(annotations).find(
    (name) => name !== 'approval' && nearest(name, ['approval']) !== null,
  );
  if (misspelled !== undefined) {
    return [`unknown annotation @${misspelled}; did you mean @approval?`];
  }
  const names = [
    ...new Set(messages.flatMap(({ senders, receivers }) => [...senders, ...receivers])),
  ];
  const isCallable = messages.some(
    ({ contract, isOffered }) =>
      isOffered === true && contract.type === (action.entity?.id ?? contract.type),
  );
  const isCaller = (name: string): boolean => isCallable && isForeignAgent?.(name) === true;
  const named = [
    ...namesIn(json, ['Agent']).filter((name) => !isCaller(name)),
    ...namesIn(json, ['Resource']),
  ];
  const unknown = [...new Set(named)].filter((name) => !names.includes(name));
  if (unknown.length > 0) {
    return unknown.map((name) => `unknown name "${name}"; the names are ${names.join(', ')}`);
  }
  // Cedar would suggest the action with the most similar spelling, which is never the contract's
  // full name.
  const misnamed = namesIn(json, ['Action']).flatMap((name) => {
    const types = messages.map(({ contract }) => contract.type);
    const full = [
      ...new Set(
        types.filter(
          (one) => one !== name && [contractName(one), one.split('.')[2]].includes(name),
        ),
      ),
    ];
    return full.length === 0
      ? []
      : [
          `a policy names a contract in full: instead of "${name}", write ${full.map((one) => `Action::"${one}"`).join(' or ')}`,
        ];
  });
  if (misnamed.length > 0) return misnamed;
  const type = action.entity?.id;
  const message = messages.find(({ contract }) => contract.type === type);
  const handler = handlers.find(({ activity }) => `do ${activity}` === type);
  const from = principal.entity?.id;
  const to = resource.entity?.id;
  if (
    message !== undefined &&
    from !== undefined &&
    !message.senders.includes(from) &&
    !isCaller(from)
  ) {
    return [
      `${from} never sends ${type}: the principal is the sender (${message.senders.join(', ')}) and the resource is the receiver`,
    ];
  }
  if (message !== undefined && to !== undefined && !message.receivers.includes(to)) {
    return [
      `${to} never receives ${type}: the resource is the receiver (${message.receivers.join(', ')})`,
    ];
  }
  const wrongName =
    handler === undefined
      ? undefined
      : [from, to].find((name) => name !== undefined && name !== handler.agent);
  return wrongName === undefined
    ? []
    : [`the principal and resource of "${type}" are always ${handler!.agent}, not ${wrongName}`];
}

/** The ids of all entity literals of these types. */
function namesIn(json: unknown, types: readonly string[]): readonly string[] {
  if (typeof json !== 'object' || json === null) return [];
  const { type, id } = json as { readonly type?: unknown; readonly id?: unknown };
  return types.includes(type as string) && typeof id === 'string'
    ? [id]
    : Object.values(json).flatMap((part) => namesIn(part, types));
}

function fieldsComparedAsDecimals(json: unknown): readonly string[] {
  if (typeof json !== 'object' || json === null) return [];
  return Object.entries(json).flatMap(([name, part]) => {
    const operands =
      DECIMAL_METHODS.has(name) && Array.isArray(part) ? (part as readonly Operand[]) : [];
    return [
      ...operands.flatMap((operand) => operand['.']?.attr ?? []),
      ...fieldsComparedAsDecimals(part),
    ];
  });
}

function explainProblem({ policy, message, help }: CedarProblem): string {
  const text = `${policy}: ${message.replace(/^for policy `[^`]*`, /, '')}`;
  if (/\bdecimal\b/.test(message) && /\bLong\b/.test(message)) {
    return `${text} (compare a number as in amount.greaterThan(decimal("50.00")), and an integer as in count > 50)`;
  }
  return help === null ? text : `${text} (${help})`;
}
