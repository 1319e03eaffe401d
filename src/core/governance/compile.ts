/**
 * Compiles policies from Cedar's JSON form to JavaScript. Every node is validated as it is
 * translated, and an unknown operator rejects the whole set.
 *
 * To prevent code injection, no text of a policy reaches the generated source. Names, strings and
 * numbers are referenced by index in a table of constants, and operators are the functions of
 * `operators.ts`. Constant expressions such as `decimal("1.5")` are evaluated once, at compile
 * time.
 */
import { type EntityInput, EntityStore, readEntityRef, readValue } from './entities.ts';
import { EXTENSION_FUNCTIONS } from './extensions.ts';
import { OPERATORS, type Pattern, type EvaluationRequest } from './operators.ts';
import { EntityRef, EvaluationError, SetValue, type Value } from './values.ts';

// An action's policies are scanned linearly; larger rule sets should be modelled as entities.
const POLICIES_MAX = 10_000;
const NODES_MAX = 20_000; // per policy; hand-written ones have a few dozen
const DEPTH_MAX = 200; // keeps the generated code from overflowing the stack

export interface PolicySource {
  readonly id: string;
  /**
   * Cedar's JSON form of one policy. Longs beyond 2^53 must be written as `{ Long: "..." }`,
   * because a JSON number would round them.
   */
  readonly json: unknown;
}

export interface CompiledPolicy {
  readonly id: string;
  readonly effect: 'permit' | 'forbid';
  /**
   * For a `forbid` with an `@approval` annotation, the annotation's text. An operator's approval
   * can override such a `forbid`. Null for any other policy.
   */
  readonly approval: string | null;
  /** Whether the policy matches the request. Throws `EvaluationError` if the evaluation fails. */
  readonly holds: (question: EvaluationRequest) => boolean;
}

export interface CompileProblem {
  readonly policy: string;
  readonly problem: string;
}

/** Policies by the key of the action that they can apply to. */
export interface PolicyIndex {
  readonly policies: readonly CompiledPolicy[];
  readonly byAction: ReadonlyMap<string, readonly CompiledPolicy[]>;
  /** The policies for an action that neither a policy nor the schema names. */
  readonly otherwise: readonly CompiledPolicy[];
  readonly actions: EntityStore;
}

export type Compiled =
  | { readonly ok: true; readonly index: PolicyIndex; readonly source: string }
  | { readonly ok: false; readonly problems: readonly CompileProblem[] };

/** Compiles a policy set and indexes it by action. `actions` is the schema's action hierarchy. */
export function compilePolicies(
  policies: readonly PolicySource[],
  actions: readonly EntityInput[] = [],
): Compiled {
  if (policies.length > POLICIES_MAX) {
    return {
      ok: false,
      problems: [{ policy: '*', problem: `${policies.length} policies, at most ${POLICIES_MAX}` }],
    };
  }
  const problems: CompileProblem[] = [];
  const translated: {
    id: string;
    effect: 'permit' | 'forbid';
    approval: string | null;
    code: string;
    actions: ActionScope | null;
  }[] = [];
  const constants: unknown[] = [];
  const ids = new Set<string>();
  for (const { id, json } of policies) {
    try {
      if (ids.has(id)) throw new TranslationError('duplicate policy id');
      ids.add(id);
      translated.push({
        id,
        ...new PolicyTranslator(constants).policy(json),
        approval: approvalAnnotation(id, json),
      });
    } catch (error) {
      if (!(error instanceof TranslationError)) throw error;
      problems.push({ policy: id, problem: error.problem });
    }
  }
  if (problems.length > 0) return { ok: false, problems };
  const source = [
    `'use strict';`,
    `const { ${Object.keys(OPERATORS).join(', ')} } = operators;`,
    ...constants.map((_, i) => `const k${i} = constants[${i}];`),
    `return [`,
    ...translated.map(({ code }) => `  (q) => ${code},`),
    `];`,
  ].join('\n');
  // Safe, because the source consists only of this file's templates and numeric indexes. A test
  // checks that no policy text reaches it.
  // oxlint-disable-next-line typescript/no-implied-eval
  const instantiate = new Function('operators', 'constants', source) as (
    operators: typeof OPERATORS,
    constants: readonly unknown[],
  ) => CompiledPolicy['holds'][];
  const conditions = instantiate(OPERATORS, constants);
  const compiled = translated.map(({ id, effect, approval }, i): CompiledPolicy => ({
    id,
    effect,
    approval,
    holds: conditions[i]!,
  }));
  const store = new EntityStore(actions);
  const named = new Set([
    ...actions.map(({ ref }) => ref.key),
    ...translated.flatMap((each) => each.actions?.keys ?? []),
  ]);
  const applies = (i: number, key: string): boolean => {
    const scope = translated[i]!.actions;
    if (scope === null || scope.keys.includes(key)) return true;
    return scope.within && scope.keys.some((each) => store.get(key)?.ancestors.has(each) === true);
  };
  const byAction = new Map(
    [...named].map((key) => [key, compiled.filter((_, i) => applies(i, key))]),
  );
  const otherwise = compiled.filter((_, i) => translated[i]!.actions === null);
  return { ok: true, source, index: { policies: compiled, byAction, otherwise, actions: store } };
}

function approvalAnnotation(id: string, json: unknown): string | null {
  const { effect, annotations } = json as {
    readonly effect: string;
    readonly annotations?: Node | null;
  };
  const text = annotations?.['approval'];
  if (effect !== 'forbid' || text === undefined) return null;
  return typeof text === 'string' && text !== '' ? text : `policy ${id} requires approval`;
}

/**
 * The actions that a policy applies to. If `within` is true, the descendants of those actions are
 * included. `PolicyIndex` selects policies by this scope, so the generated code does not test the
 * action.
 */
interface ActionScope {
  readonly keys: readonly string[];
  readonly within: boolean;
}

/**
 * Thrown when a policy cannot be translated. `compilePolicies` catches it and reports the problem.
 */
class TranslationError {
  readonly problem: string;
  constructor(problem: string) {
    this.problem = problem;
  }
}

function refuse(problem: string): never {
  throw new TranslationError(problem);
}

/**
 * A translated expression. `code` is its JavaScript, `bool` is true if it always yields a boolean,
 * and `known` is its value if it is a constant.
 */
interface CompiledExpression {
  readonly code: string;
  readonly bool: boolean;
  readonly known?: Value;
}

type Node = Readonly<Record<string, unknown>>;

/**
 * Binary Cedar operators, each with the name of its function in `operators.ts` and whether it
 * returns a boolean.
 */
const BINARY: ReadonlyMap<string, readonly [operator: string, bool: boolean]> = new Map<
  string,
  readonly [string, boolean]
>([
  ['<', ['less', true]],
  ['<=', ['lessOrEqual', true]],
  ['+', ['add', false]],
  ['-', ['subtract', false]],
  ['*', ['multiply', false]],
  ['contains', ['contains', true]],
  ['containsAll', ['containsAll', true]],
  ['containsAny', ['containsAny', true]],
]);

/**
 * Like `BINARY`, for operators whose function also takes the request, in order to look up entities.
 */
const WITH_ENTITIES: ReadonlyMap<string, readonly [operator: string, bool: boolean]> = new Map<
  string,
  readonly [string, boolean]
>([
  ['in', ['isIn', true]],
  ['hasTag', ['hasTag', true]],
  ['getTag', ['getTag', false]],
]);

/**
 * Maps the generated code of each entity variable to the code that gets that entity's attributes
 * and ancestors. In generated code, `q` is the `EvaluationRequest`.
 */
const ENTITY_DATA_CODE: ReadonlyMap<string, string> = new Map([
  ['q.principal', 'q.principalData'],
  ['q.action', 'q.entities.get(q.action.key)'],
  // Looked up lazily, because most decisions never read the resource.
  ['q.resource', 'q.entities.get(q.resource.key)'],
]);

/**
 * Translates one policy into a JavaScript boolean expression. Each constant is appended to the
 * shared table, and appears in the code as `k0`, `k1` and so on.
 */
class PolicyTranslator {
  readonly #constants: unknown[];
  #nodes = 0;

  constructor(constants: unknown[]) {
    this.#constants = constants;
  }

  policy(json: unknown): {
    effect: 'permit' | 'forbid';
    code: string;
    actions: ActionScope | null;
  } {
    const { effect, principal, action, resource, conditions, ...rest } = expectNode(
      json,
      'a policy',
    );
    if (effect !== 'permit' && effect !== 'forbid') refuse(`unknown effect ${String(effect)}`);
    for (const key of Object.keys(rest)) {
      if (key !== 'annotations') refuse(`unknown policy field ${JSON.stringify(key)}`);
    }
    const actions = this.#actionScope(expectNode(action, 'the action scope'));
    const clauses = [this.#scope('q.principal', principal), this.#scope('q.resource', resource)];
    if (!Array.isArray(conditions)) refuse('its conditions must be a list');
    for (const each of conditions as unknown[]) {
      const { kind, body } = expectNode(each, 'a condition');
      if (kind !== 'when' && kind !== 'unless') refuse(`unknown condition kind ${String(kind)}`);
      const code = this.#bool(body, 0);
      clauses.push(kind === 'when' ? code : `!${code}`);
    }
    return { effect, code: clauses.filter((each) => each !== '').join(' && ') || 'true', actions };
  }

  #actionScope({ op, entity, entities }: Node): ActionScope | null {
    if (op === 'All') return null;
    if (op !== '==' && op !== 'in') return refuse(`unknown action scope operator ${String(op)}`);
    const named: readonly unknown[] = Array.isArray(entities) ? entities : [entity];
    return { keys: named.map(entityKey), within: op === 'in' };
  }

  /**
   * Translates a policy's constraint on the principal or the resource. Returns '' if there is no
   * constraint.
   */
  #scope(variable: 'q.principal' | 'q.resource', json: unknown): string {
    const { op, ...rest } = expectNode(json, 'a scope');
    const inside = (entity: unknown): string =>
      `within(${ENTITY_DATA_CODE.get(variable)}, ${variable}, ${this.#constant(entityKey(entity))})`;
    // A slot, such as `?principal`, makes the policy a Cedar template.
    if ('slot' in rest) refuse('templates are not supported: write one policy for each link');
    if (op === 'All') return '';
    if (op === '==') return `${variable}.key === ${this.#constant(entityKey(rest['entity']))}`;
    if (op === 'in') return inside(rest['entity']);
    if (op !== 'is' || typeof rest['entity_type'] !== 'string') {
      return refuse(`unknown scope operator ${String(op)}`);
    }
    const type = `${variable}.type === ${this.#constant(rest['entity_type'])}`;
    if (rest['in'] === undefined) return type;
    const within = expectNode(rest['in'], 'a scope');
    if ('slot' in within) refuse('templates are not supported: write one policy for each link');
    return `${type} && ${inside(within['entity'])}`;
  }

  #bool(json: unknown, depth: number): string {
    const expression = this.#expression(json, depth);
    return expression.bool ? expression.code : `bool(${expression.code})`;
  }

  #value(json: unknown, depth: number): string {
    return this.#expression(json, depth).code;
  }

  #constant(value: unknown): string {
    return `k${this.#constants.push(value) - 1}`;
  }

  #constantExpression(value: Value): CompiledExpression {
    return { code: this.#constant(value), bool: typeof value === 'boolean', known: value };
  }

  #expression(json: unknown, depth: number): CompiledExpression {
    if (++this.#nodes > NODES_MAX) refuse(`it has more than ${NODES_MAX} nodes`);
    if (depth > DEPTH_MAX) refuse(`it is nested deeper than ${DEPTH_MAX}`);
    const [operator, body, ...more] = Object.entries(expectNode(json, 'an expression')).flat();
    if (typeof operator !== 'string' || more.length > 0) {
      return refuse('an expression must have exactly one operator');
    }
    const next = depth + 1;
    const binary = BINARY.get(operator) ?? WITH_ENTITIES.get(operator);
    if (binary !== undefined) return this.#binary(operator, binary, body, next);
    const extension = EXTENSION_FUNCTIONS.get(operator);
    if (extension !== undefined) return this.#extension(operator, body, next);
    switch (operator) {
      case 'Value':
        return this.#literal(body);
      case 'Long':
        return this.#long(body);
      case 'Var':
        return translateVariable(body);
      case '!':
        return { code: `!${this.#bool(argument(body), next)}`, bool: true };
      case 'neg':
        return this.#negation(argument(body), next);
      case 'isEmpty':
        return { code: `isEmpty(${this.#value(argument(body), next)})`, bool: true };
      case '==':
      case '!=':
        return this.#equality(operator, body, next);
      case '&&':
      case '||': {
        const { left, right } = expectNode(body, operator);
        return {
          code: `(${this.#bool(left, next)} ${operator} ${this.#bool(right, next)})`,
          bool: true,
        };
      }
      // As in Cedar, `a > b` is `!(a <= b)` and `a >= b` is `!(a < b)`, so that the type errors are
      // the same.
      case '>':
        return {
          code: `!${this.#binary('<=', ['lessOrEqual', true], body, next).code}`,
          bool: true,
        };
      case '>=':
        return { code: `!${this.#binary('<', ['less', true], body, next).code}`, bool: true };
      case 'if-then-else': {
        const { if: test, then, else: otherwise } = expectNode(body, operator);
        const yes = this.#expression(then, next);
        const no = this.#expression(otherwise, next);
        return {
          code: `(${this.#bool(test, next)} ? ${yes.code} : ${no.code})`,
          bool: yes.bool && no.bool,
        };
      }
      case '.':
        return this.#attribute(expectNode(body, operator), next);
      case 'has':
        return this.#has(expectNode(body, operator), next);
      case 'is':
        return this.#is(expectNode(body, operator), next);
      case 'like': {
        const { left, pattern } = expectNode(body, operator);
        return {
          code: `like(${this.#value(left, next)}, ${this.#constant(parseLikePattern(pattern))})`,
          bool: true,
        };
      }
      case 'Set':
        return this.#set(body, next);
      case 'Record': {
        const fields = Object.entries(expectNode(body, operator));
        const values = fields.map(([, each]) => this.#value(each, next));
        const names = this.#constant(fields.map(([name]) => name));
        return { code: `recordOf(${[names, ...values].join(', ')})`, bool: false };
      }
      default:
        return refuse(`the operator ${JSON.stringify(operator)} is not supported`);
    }
  }

  #binary(
    operator: string,
    [named, bool]: readonly [string, boolean],
    body: unknown,
    depth: number,
  ): CompiledExpression {
    const { left, right } = expectNode(body, operator);
    const a = this.#expression(left, depth);
    const b = this.#expression(right, depth);
    const data = ENTITY_DATA_CODE.get(a.code);
    // Fast path for the common `principal in Group::"x"`: a variable on the left, and a constant
    // entity on the right.
    if (
      named === 'isIn' &&
      data !== undefined &&
      b.known !== undefined &&
      b.known instanceof EntityRef
    ) {
      return { code: `within(${data}, ${a.code}, ${this.#constant(b.known.key)})`, bool };
    }
    return {
      code: `${named}(${WITH_ENTITIES.has(operator) ? 'q, ' : ''}${a.code}, ${b.code})`,
      bool,
    };
  }

  #equality(operator: '==' | '!=', body: unknown, depth: number): CompiledExpression {
    const { left, right } = expectNode(body, operator);
    const a = this.#expression(left, depth);
    const b = this.#expression(right, depth);
    const hasPrimitiveOperand = [a.known, b.known].some(
      (each) => each !== undefined && typeof each !== 'object',
    );
    const code = hasPrimitiveOperand ? `(${a.code} === ${b.code})` : `equal(${a.code}, ${b.code})`;
    return { code: operator === '==' ? code : `!${code}`, bool: true };
  }

  #attribute({ left, attr }: Node, depth: number): CompiledExpression {
    if (typeof attr !== 'string') return refuse('an attribute has no name');
    const of = this.#value(left, depth);
    const name = this.#constant(attr);
    const data = ENTITY_DATA_CODE.get(of);
    if (of === 'q.context') return { code: `field(q.context, ${name})`, bool: false };
    if (data !== undefined) return { code: `attributeOf(${data}, ${of}, ${name})`, bool: false };
    return { code: `attribute(q, ${of}, ${name})`, bool: false };
  }

  #has({ left, attr }: Node, depth: number): CompiledExpression {
    const of = this.#value(left, depth);
    if (typeof attr === 'string') {
      return { code: `has(q, ${of}, ${this.#constant(attr)})`, bool: true };
    }
    if (
      !Array.isArray(attr) ||
      attr.length === 0 ||
      !attr.every((each) => typeof each === 'string')
    ) {
      return refuse('`has` names no attribute');
    }
    return { code: `hasPath(q, ${of}, ${this.#constant(attr)})`, bool: true };
  }

  #is({ left, entity_type: type, in: within }: Node, depth: number): CompiledExpression {
    if (typeof type !== 'string') return refuse('`is` names no type');
    const of = this.#value(left, depth);
    const name = this.#constant(type);
    if (within === undefined) return { code: `isType(${of}, ${name})`, bool: true };
    return { code: `isTypeIn(q, ${of}, ${name}, () => ${this.#value(within, depth)})`, bool: true };
  }

  #set(body: unknown, depth: number): CompiledExpression {
    if (!Array.isArray(body)) return refuse('a set must be a list');
    const members = body.map((each: unknown) => this.#expression(each, depth));
    const known = members.flatMap((each) => (each.known === undefined ? [] : [each.known]));
    if (known.length === members.length) return this.#constantExpression(new SetValue(known));
    return { code: `setOf(${members.map((each) => each.code).join(', ')})`, bool: false };
  }

  /**
   * Translates a call of an extension function, such as `decimal`. Every such function is called
   * with two arguments, and a unary one gets `false` as an unused second.
   */
  #extension(name: string, body: unknown, depth: number): CompiledExpression {
    const { arity, gives, call } = EXTENSION_FUNCTIONS.get(name)!;
    if (!Array.isArray(body)) return refuse(`the arguments of ${name} must be a list`);
    const operands = body.map((each: unknown) => this.#expression(each, depth));
    if (operands.length !== arity) {
      return this.#failure(`${name} takes ${arity} arguments, got ${operands.length}`, gives);
    }
    const [a, b] = operands;
    const known = operands.every((each) => each.known !== undefined);
    try {
      if (known) return this.#constantExpression(call(a!.known!, b?.known ?? false));
    } catch (error) {
      if (!(error instanceof EvaluationError)) throw error;
      return this.#failure(error.message, gives);
    }
    const constant = this.#constant(call);
    return { code: `${constant}(${a!.code}, ${b?.code ?? 'false'})`, bool: gives === 'bool' };
  }

  /**
   * Compiles an error that is raised only when it is evaluated, as in Cedar, because
   * short-circuiting may skip it.
   */
  #failure(message: string, gives: 'bool' | 'value'): CompiledExpression {
    return { code: `fail(${this.#constant(message)})`, bool: gives === 'bool' };
  }

  #literal(json: unknown): CompiledExpression {
    if (typeof json === 'number' && Number.isInteger(json) && !Number.isSafeInteger(json)) {
      return refuse(
        `the number ${json} is beyond 2^53 and was rounded during parsing: read the policy with exact longs`,
      );
    }
    const read = readValue(json);
    return read.ok ? this.#constantExpression(read.value) : refuse(read.problem);
  }

  #long(body: unknown): CompiledExpression {
    if (typeof body !== 'string' || !/^-?[0-9]{1,19}$/.test(body)) {
      return refuse('a long must be a string of up to 19 digits');
    }
    return this.#literal(BigInt(body));
  }

  /**
   * Translates unary minus. The smallest long, -2^63, is parsed together with its sign, because
   * 2^63 alone would overflow.
   */
  #negation(json: unknown, depth: number): CompiledExpression {
    const { Long: digits } = expectNode(json, 'an expression');
    if (digits === String(2n ** 63n)) return this.#long(`-${digits}`);
    return { code: `negate(${this.#value(json, depth)})`, bool: false };
  }
}

function expectNode(json: unknown, what: string): Node {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    return refuse(`${what} must be an object`);
  }
  return json as Node;
}

function argument(body: unknown): unknown {
  return expectNode(body, 'an argument')['arg'];
}

function translateVariable(name: unknown): CompiledExpression {
  if (name === 'principal' || name === 'action' || name === 'resource' || name === 'context') {
    return { code: `q.${name}`, bool: false };
  }
  return refuse(`unknown variable ${String(name)}`);
}

function entityKey(json: unknown): string {
  const read = readEntityRef(json);
  return read.ok ? read.value.key : refuse(read.problem);
}

function parseLikePattern(json: unknown): Pattern {
  if (!Array.isArray(json)) return refuse('a pattern must be a list');
  const parts = [''];
  for (const each of json as unknown[]) {
    if (each === 'Wildcard') {
      parts.push('');
    } else {
      const { Literal: literal } = expectNode(each, 'a part of a pattern');
      if (typeof literal !== 'string') return refuse('a part of a pattern must be a string');
      parts[parts.length - 1] += literal;
    }
  }
  return { parts };
}
