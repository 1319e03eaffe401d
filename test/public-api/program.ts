/**
 * A program that embeds Skein and catches every error of its own calls:
 * `program.ts SCENARIO SUBJECT SEED CALLS`. It prints what would have ended it anyway, as JSON.
 */
import { appendFileSync, rmSync, writeSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as skein from '../../src/entry/index.ts';
import {
  getField,
  InvariantError,
  errorMessage,
  seededRandom,
} from '../../src/core/kernel/index.ts';
import { argumentsOf, HOSTILE, mutationsOf } from './hostile.ts';
import { Anything, FUNCTIONS, Note, OPENERS, UNKNOWN_CALL } from './subjects.ts';

export interface Report {
  calls: number;
  /** Uncaught exceptions and unhandled rejections, each with the call before it. */
  readonly crashes: string[];
  /** Valid calls that failed. */
  readonly broken: string[];
  /** Failed assertions and engine errors such as "x is not a function", by function. */
  readonly unclear: Record<string, string>;
  /** What calls were rejected with while the disk was full. */
  readonly rejections: string[];
}

type Methods = Record<string, (...args: unknown[]) => unknown>;
type Ending = { readonly value: unknown } | { readonly error: unknown } | null;

const [scenario = '', subject = '', seed = '', count = ''] = process.argv.slice(2);
const random = seededRandom(`${seed}/${subject}`);
const api = skein as unknown as Methods;
const report: Report = { calls: 0, crashes: [], broken: [], unclear: {}, rejections: [] };
/** A call may wait for ever, such as for a peer that does not exist. It is then left pending. */
const PATIENCE_MS = 100;
const VALID_MS = 20_000;
const CLOSING = new Set(['close', 'drain', 'retire']);
let lastCall = '';
let homes = 0;

const describe = (error: unknown) => errorMessage(error).slice(0, 300);
for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
  process.on(event, (error: unknown) => report.crashes.push(`${lastCall}: ${describe(error)}`));
}

async function attempt(
  name: string,
  label: string,
  call: () => unknown,
  ms = PATIENCE_MS,
): Promise<Ending> {
  lastCall = `${name}(${label})`;
  report.calls += 1;
  process.stderr.write(`${lastCall}\n`); // names the call if the process dies or hangs
  let timer: NodeJS.Timeout | undefined;
  const called = (async () => ({ value: await call() }))().catch((error: unknown) => ({ error }));
  const ending = await Promise.race([
    called,
    new Promise<null>((resolve) => (timer = setTimeout(resolve, ms, null))),
  ]);
  clearTimeout(timer);
  await nextTurn();
  if (ending !== null && 'error' in ending && isUnclear(ending.error)) {
    report.unclear[name] ??= `${label}: ${describe(ending.error)}`;
  }
  return ending;
}

function isUnclear(error: unknown): boolean {
  const engine =
    /^Cannot (read|convert|destructure|use)|is not (a function|iterable)|call stack|must be of type/;
  return (
    engine.test(errorMessage(error)) ||
    (error instanceof Error && error.name === InvariantError.name)
  );
}

async function mustSucceed(name: string, label: string, call: () => unknown): Promise<unknown> {
  const ending = await attempt(name, label, call, VALID_MS);
  if (ending !== null && 'value' in ending) return ending.value;
  report.broken.push(`${lastCall}: ${ending === null ? 'never settled' : describe(ending.error)}`);
  return undefined;
}

function methodsOf(target: object): string[] {
  const prototype = Object.getPrototypeOf(target) as object;
  return [target, ...(prototype === Object.prototype ? [] : [prototype])]
    .flatMap((holder) => Object.entries(Object.getOwnPropertyDescriptors(holder)))
    .flatMap(([name, { value }]) =>
      typeof value === 'function' && name !== 'constructor' ? [name] : [],
    );
}

async function storm(
  name: string,
  call: (...args: unknown[]) => unknown,
  example: readonly unknown[],
  calls: number,
) {
  for (const { label, make } of mutationsOf(example, calls, random)) {
    await attempt(name, label, () => call(...make()));
  }
}

async function open(args: unknown[], home: string): Promise<Methods> {
  const returned = await api[subject]!(...args);
  const { unwrap } = OPENERS[subject]!;
  return (unwrap === undefined ? returned : await unwrap(returned as never, home)) as Methods;
}

const close = (target: Methods) => attempt('close', '', () => target.close?.(), VALID_MS);

function firstCall(target: Methods): unknown {
  const [name, example] = Object.entries(OPENERS[subject]!.methods)[0]!;
  const args = argumentsOf(example);
  // The calls before may have used the example's idempotency key with other data, which is refused.
  if (name === 'send') args[2] = 'unused key';
  return target[name]!(...args);
}

async function reopens(args: unknown[], home: string): Promise<void> {
  await mustSucceed(subject, 'opened again', async () => {
    const target = await open(args, home);
    await firstCall(target);
    await target.close?.();
  });
}

/** Opens a fleet on the full disk, and frees the disk when the fleet reports that it waits. */
async function startsOnceThereIsSpace(args: unknown[]): Promise<void> {
  let hasWaited = false;
  const onEvent = ({ kind }) => {
    if (kind !== 'disk-full') return;
    hasWaited = true;
    rmSync('disk/ballast');
  };
  await mustSucceed(subject, 'while the disk is freed', async () => {
    const target = await api.fleet!(...args).open({ home: 'disk/home', onEvent });
    await firstCall(target);
    await target.close();
    if (!hasWaited) throw new Error('it reported no wait');
  });
}

const SCENARIOS: Record<string, () => Promise<void>> = {
  async functions() {
    for (const [name, example] of Object.entries(FUNCTIONS)) {
      await storm(name, api[name]!, example(), 4 * Number(count));
    }
    for (const name of ['check', 'explain', 'parse'] as const) {
      await storm(name, Note[name] as never, [{ key: 1, body: 2 }], 200);
    }
  },

  /**
   * What opens with a hostile option is also used, because that is when many options are first
   * read.
   */
  async options() {
    const { example } = OPENERS[subject]!;
    for (let n = 0; n < Number(count); n++) {
      const home = `home-${(homes += 1)}`;
      const { label, make } = mutationsOf(example(home), 1, random)[0]!;
      const opened = await attempt(subject, label, () => open(make(), home), VALID_MS);
      if (opened === null) report.broken.push(`${lastCall}: never settled`);
      if (opened === null || !('value' in opened)) continue;
      await attempt(`${subject}, then a call`, label, () => firstCall(opened.value as Methods));
      await attempt(
        `${subject}, then close`,
        label,
        () => (opened.value as Methods).close?.(),
        VALID_MS,
      );
    }
  },

  async methods() {
    const { example, methods, omitted = {} } = OPENERS[subject]!;
    const args = argumentsOf(example('home'));
    const target = await open(args, 'home');
    const names = methodsOf(target).filter((name) => !(name in omitted));
    const stormOf = (name: string, calls: number) =>
      storm(
        name,
        (...given) => target[name]!(...given),
        methods[name] ?? UNKNOWN_CALL.slice(0, target[name]!.length || 1),
        calls,
      );
    for (const name of names) {
      if (!CLOSING.has(name)) {
        await stormOf(
          name,
          name in methods ? 4 * Number(count) : 2 + (Number(count) / 3) * target[name]!.length,
        );
      }
    }
    await mustSucceed(subject, 'a valid call after the others', () => firstCall(target));
    for (const name of names) if (CLOSING.has(name)) await stormOf(name, 4);
    await close(target);
    for (const name of names) {
      await attempt(name, 'after close', () => target[name]!(...argumentsOf(methods[name] ?? [])));
    }
    await reopens(args, 'home');
  },

  /** Handlers that throw, return or hand over each hostile value, and a listener that throws. */
  async handlers() {
    const uses: Record<string, (ctx: Methods, value: unknown) => unknown> = {
      throws: (_, value) => Promise.reject(value),
      returns: (_, value) => value,
      emits: (ctx, value) => ctx.emit!(Anything, value),
      remembers: (ctx, value) => ctx.setState!(value),
      steps: (ctx, value) => ctx.step?.('step', () => value),
      names: (ctx, value) => ctx.step?.(value, () => 1),
      spends: (ctx, value) => ctx.spend?.({ tokens: value, usd: value }),
    };
    // One agent for each value and one flow for each use, so that no circuit breaker opens.
    const inputs = HOSTILE.map((_, n) => skein.defineContract(`value-${n}`, skein.Type.Null()));
    const onOutput = () => JSON.parse('') as void;
    for (const [use, act] of Object.entries(uses)) {
      const agents = HOSTILE.map(({ make }, n) => {
        const options = {
          inputs: [inputs[n]!],
          outputs: [Anything],
          maxAttempts: 1,
          order: 'all' as const,
        };
        return skein.agent(`agent-${n}`, options, async (_, ctx) => act(ctx as never, make()));
      });
      await mustSucceed(`a handler that ${use}`, 'each value', async () => {
        const flow = await skein
          .fleet({ name: use, inputs, outputs: [Anything], agents, onOutput })
          .open({ home: 'home' });
        await Promise.all(inputs.map((contract) => flow.send(contract, null)));
        await flow.settled();
        await Promise.all([flow.outputs(), flow.deadLetters()]);
        await flow.close();
      });
    }
  },

  /** `disk` is a small file system of its own. */
  async 'full-disk'() {
    const { example, methods } = OPENERS[subject]!;
    const [args, fresh] = ['disk/home', 'disk/fresh'].map((home) => argumentsOf(example(home))) as [
      unknown[],
      unknown[],
    ];
    const note = (ending: Ending) => {
      if (ending === null) {
        report.broken.push(`${lastCall}: never settled`);
      } else if ('error' in ending) {
        report.rejections.push(`${lastCall}: ${describe(ending.error)}`);
      } else if (getField(ending.value, 'ok') === false) {
        report.rejections.push(`${lastCall}: ${describe(ending.value)}`);
      }
    };
    const target = await open(args, 'disk/home');
    await firstCall(target);
    try {
      for (let left = 16_384; left > 0; left--) appendFileSync('disk/ballast', Buffer.alloc(4096));
      report.broken.push('the disk did not fill');
    } catch {
      // It is full.
    }
    const text = (n: number) => `${n} `.repeat(n % 2 === 0 ? 500 : 40_000);
    const writes: Record<string, (n: number) => unknown> = {
      openHost: (n) => target.say!(Note, { key: n, body: text(n) }),
      openMemory: (n) => target.learn!({ text: text(n * 2) }),
      openRuns: () => target.halt!(...argumentsOf(methods.halt!)),
    };
    const write = writes[subject] ?? ((n: number) => target.send!(Note, { key: n, body: text(n) }));
    for (let n = 0; n < 200 && report.rejections.length < 4 && report.broken.length === 0; n++) {
      note(await attempt(subject, `write ${n} on a full disk`, () => write(n), VALID_MS));
    }
    await close(target);
    for (const [home, given] of Object.entries({ 'disk/home': args, 'disk/fresh': fresh })) {
      const opened = await attempt(
        subject,
        `${home} on a full disk`,
        () => open(given, home),
        VALID_MS,
      );
      note(opened);
      if (opened !== null && 'value' in opened) await close(opened.value as Methods);
    }
    if (subject === 'fleet') await startsOnceThereIsSpace(args);
    rmSync('disk/ballast', { force: true });
    await reopens(args, 'disk/home');
    await reopens(fresh, 'disk/fresh');
  },
};

const server = createServer((_, response) => response.end('{"data":[]}')).listen(0, '127.0.0.1');
await new Promise((resolve) => server.once('listening', resolve));
process.env.OWN_SERVER = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

await OPENERS[subject]?.before?.();
await SCENARIOS[scenario]!().catch((error: unknown) =>
  report.broken.push(`${lastCall}: ${describe(error)}`),
);
if ('polluted' in {}) report.broken.push('Object.prototype was changed');
writeSync(1, `\n${JSON.stringify({ ...report, crashes: report.crashes.slice(0, 20) })}\n`);
process.exit(0);
