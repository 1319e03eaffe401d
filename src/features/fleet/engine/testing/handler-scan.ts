/**
 * Finds direct uses of the clock, randomness and timers in the text of a handler, in code that runs
 * again at each replay. It also finds the classes against which the handler tests the error of a
 * step.
 *
 * A nested function may run inside a step: as the step's function, a compensation or a tool. It is
 * therefore scanned only if it is certain to run with the code around it, or starts an operation
 * itself, which a step cannot do.
 */
import {
  findFunctions,
  type FunctionRange,
  listElements,
  type Token,
  tokenize,
} from './function-tokens.ts';

export interface UnstableUse {
  /** What is used, such as `Date.now()`. */
  readonly name: string;
  readonly kind: 'clock' | 'random' | 'timer';
  /** Its offset in the handler's text. */
  readonly offset: number;
}

export interface TestedClass {
  /** The name after `instanceof`, without its namespace. */
  readonly name: string;
  /** Its offset in the handler's text. */
  readonly offset: number;
}

/** A handler without any of these words needs no tokens. */
const SUSPECT = /Date|[rR]andom|performance|hrtime|Temporal|setTimeout|setInterval/;
const MEMBERS: ReadonlyMap<string, UnstableUse['kind']> = new Map([
  ['Date.now', 'clock'],
  ['performance.now', 'clock'],
  ['process.hrtime', 'clock'],
  ['Temporal.Now', 'clock'],
  ['Math.random', 'random'],
]);
const RANDOM_FUNCTION = /^(?:randomUUID|randomBytes|randomInt|randomFillSync|getRandomValues)$/;
/**
 * The objects whose `setTimeout` is a timer, unlike that of a socket. Compilers name imports after
 * their module, or number them.
 */
const TIMER_OWNER = /^(?:globalThis|global|window)$|timers|promises|^__vi(?:te_ssr)?_import_/i;
/** Functions that call their argument as part of the code around them. */
const CALLS_IN_PLACE =
  /^(?:Promise|then|catch|finally|map|flatMap|forEach|filter|find|findIndex|findLast|some|every|reduce|sort|toSorted|from|fromAsync|replace|replaceAll)$/;
/**
 * The members of the context that store nothing for a replay. Any other use of the context may
 * start an operation.
 */
const NOT_OPERATION =
  /^(?:emit|say|state|setState|memory|remember|message|now|attempt|idempotencyKey|signal|runtime|random|uuid|spend|write|setStatus|setAttributes|learn|busy|onExit)$/;
const STEP = /^(?:step|transaction)$/;
const OPERATION = /^(?:step|sleep|waitForSignal|call|callAll)$/;

/** Returns nothing for a handler that has no operation, because it is never replayed. */
export function findUnstableUses(source: string): UnstableUse[] {
  return SUSPECT.test(source) ? new HandlerScan(source).uses() : [];
}

/**
 * The classes that a `catch` clause or `catch` method around a step tests its error against with
 * `instanceof`.
 */
export function findTestedClasses(source: string): TestedClass[] {
  if (!source.includes('instanceof') || !source.includes('catch')) return [];
  return new HandlerScan(source).testedClasses();
}

class HandlerScan {
  readonly #tokens: readonly Token[];
  readonly #functions: readonly FunctionRange[];
  /**
   * The names of the context, and of the members that were destructured from it with the name of
   * each.
   */
  readonly #contexts = new Set<string>();
  readonly #members = new Map<string, string>();
  /** By token: the innermost function around it. */
  readonly #owners: FunctionRange[] = [];
  readonly #parents = new Map<FunctionRange, FunctionRange | undefined>();

  constructor(source: string) {
    this.#tokens = tokenize(source);
    this.#functions = findFunctions(this.#tokens);
    this.#owners.length = this.#tokens.length;
    for (const range of this.#functions) {
      this.#parents.set(range, this.#owners[range.start]);
      this.#owners.fill(range, range.start, range.end + 1);
    }
  }

  uses(): UnstableUse[] {
    const handler = this.#functions[0];
    if (handler === undefined || !this.#mayStartOperation(handler)) return [];

    const replayed = this.#replayedFunctions(handler);
    const uses: UnstableUse[] = [];
    for (let index = 0; index < this.#tokens.length; index++) {
      // `ctx.busy` declares that its work is safe to repeat.
      if (this.#calledMember(index) === 'busy') index = this.#tokens[index + 1]!.closer ?? index;
      if (!replayed.has(this.#owners[index]!)) continue;
      const use = this.#useAt(index);
      if (use !== null) uses.push({ ...use, offset: this.#tokens[index]!.offset });
    }
    return uses;
  }

  testedClasses(): TestedClass[] {
    const handler = this.#functions[0];
    if (handler === undefined || !this.#mayStartOperation(handler)) return [];
    return this.#tokens.flatMap(({ text }, index) => {
      const isCatch = text === 'catch' && this.#text(index + 1) === '(';
      return isCatch ? this.#testedInCatch(index) : [];
    });
  }

  #testedInCatch(keyword: number): TestedClass[] {
    const isMethod = this.#isMember(keyword);
    const guarded = isMethod ? this.#chainStart(keyword) : this.#tokens[keyword - 1]!.opener;
    let hasStep = false;
    for (let index = guarded; index < keyword; index++) {
      hasStep ||= STEP.test(this.#calledMember(index) ?? '');
    }
    if (!hasStep) return [];

    let parameter = keyword + 2;
    while (/^(?:async|function|\()$/.test(this.#text(parameter))) parameter += 1;
    const afterParameters = this.#tokens[keyword + 1]!.closer ?? keyword;
    const end = isMethod ? afterParameters : (this.#tokens[afterParameters + 1]?.closer ?? keyword);

    const tested: TestedClass[] = [];
    for (let index = parameter + 1; index < end; index++) {
      const isError = this.#text(index - 1) === this.#text(parameter) && !this.#isMember(index - 1);
      if (this.#text(index) !== 'instanceof' || !isError) continue;

      let last = index + 1;
      while (this.#isMember(last + 2)) last += 2;
      if (this.#tokens[last]?.isName === true) {
        tested.push({ name: this.#text(last), offset: this.#tokens[index]!.offset });
      }
    }
    return tested;
  }

  /** The first token of a chain of members and calls, such as `ctx.step(...).then(...).catch`. */
  #chainStart(member: number): number {
    let start = member;
    while (this.#isMember(start)) {
      const beforeDot = start - 2;
      const isCall = this.#text(beforeDot) === ')';
      start = isCall ? this.#tokens[beforeDot]!.opener - 1 : beforeDot;
    }
    return start;
  }

  /** Also collects the names of the context. */
  #mayStartOperation({ parameters }: FunctionRange): boolean {
    const [first = -1, second = -1] = listElements(this.#tokens, parameters);
    if (this.#text(first) === '...' || this.#text(second) === '...') return true;
    if (second < 0) return false;
    if (this.#text(second) === '{') this.#addPattern(second);
    else this.#contexts.add(this.#text(second));

    let isUsed = false;
    for (let index = this.#tokens[parameters]!.closer!; index < this.#tokens.length; index++) {
      if (!this.#contexts.has(this.#text(index)) || this.#isMember(index)) continue;
      if (this.#isMember(index + 2)) {
        isUsed ||= !NOT_OPERATION.test(this.#text(index + 2));
      } else if (this.#text(index - 1) === '=' && this.#text(index - 2) === '}') {
        this.#addPattern(this.#tokens[index - 2]!.opener);
      } else {
        isUsed = true;
      }
    }
    return isUsed || [...this.#members.values()].some((member) => !NOT_OPERATION.test(member));
  }

  #addPattern(brace: number): void {
    for (const index of listElements(this.#tokens, brace)) {
      if (this.#text(index) === '...') {
        this.#contexts.add(this.#text(index + 1));
      } else {
        const isRenamed = this.#text(index + 1) === ':';
        const localName = this.#text(isRenamed ? index + 2 : index);
        this.#members.set(localName, this.#text(index));
      }
    }
  }

  #replayedFunctions(handler: FunctionRange): Set<FunctionRange> {
    const replayed = new Set([handler]);
    const calledNames = new Map<FunctionRange, Set<string>>(
      this.#functions.map((range) => [range, new Set()]),
    );
    for (const [index, { text }] of this.#tokens.entries()) {
      const owner = this.#owners[index];
      if (owner === undefined || this.#text(index + 1) !== '(' || index + 1 === owner.parameters) {
        continue;
      }
      if (OPERATION.test(this.#calledMember(index) ?? '')) replayed.add(owner);
      else if (!this.#isMember(index)) calledNames.get(owner)!.add(text);
    }

    // The loop also visits the functions that it adds.
    for (const caller of replayed) {
      for (const range of this.#functions) {
        const isCalledByName = range.name !== undefined && calledNames.get(caller)!.has(range.name);
        const isCalledInPlace = this.#parents.get(range) === caller && this.#isCalledInPlace(range);
        if (isCalledByName || isCalledInPlace) replayed.add(range);
      }
    }
    return replayed;
  }

  #isCalledInPlace({ start, end }: FunctionRange): boolean {
    const { opener } = this.#tokens[start]!;
    const isFirst = opener === start - 1;
    const isArgument = this.#text(opener) === '(' && (isFirst || this.#text(start - 1) === ',');
    if (!isArgument) return false;

    const isInvoked = isFirst && this.#text(end + 1) === ')' && this.#text(end + 2) === '(';
    return isInvoked || CALLS_IN_PLACE.test(this.#text(opener - 1));
  }

  /** The member of the context that this token calls, if any. */
  #calledMember(index: number): string | undefined {
    if (this.#text(index + 1) !== '(') return undefined;
    if (!this.#isMember(index)) return this.#members.get(this.#text(index));
    return this.#contexts.has(this.#text(index - 2)) ? this.#text(index) : undefined;
  }

  #useAt(index: number): Omit<UnstableUse, 'offset'> | null {
    const name = this.#text(index);
    const next = this.#text(index + 1);
    const owner = this.#isMember(index) ? this.#text(index - 2) : null;
    // Compilers call an imported function as `(0, module.name)(...)`.
    const isCalled = next === '(' || (next === ')' && this.#text(index + 2) === '(');

    const member = `${owner}.${name}`;
    const kind = MEMBERS.get(member);
    if (kind !== undefined && isCalled) return { name: `${member}()`, kind };
    if (kind !== undefined && next === '.') return { name: member, kind };

    if (name === 'Date' && owner === null) {
      if (this.#text(index - 1) !== 'new') {
        return next === '(' ? { name: 'Date()', kind: 'clock' } : null;
      }
      const hasArguments = next === '(' && this.#text(index + 2) !== ')';
      return hasArguments ? null : { name: 'new Date()', kind: 'clock' };
    }

    if (!isCalled) return null;
    if (RANDOM_FUNCTION.test(name)) return { name: `${name}()`, kind: 'random' };
    const isTimer =
      (name === 'setTimeout' || name === 'setInterval') &&
      (owner === null || TIMER_OWNER.test(owner));
    return isTimer ? { name: `${name}()`, kind: 'timer' } : null;
  }

  #isMember(index: number): boolean {
    return this.#text(index - 1) === '.' || this.#text(index - 1) === '?.';
  }

  #text(index: number): string {
    return this.#tokens[index]?.text ?? '';
  }
}
