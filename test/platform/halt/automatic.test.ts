/**
 * Halts by rule, from what a host sees to effects that do not start: a host on simulated time over
 * a real halt record in a file.
 */
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { AutomaticHalts } from '../../../src/platform/halt/automatic-halts.ts';
import { host as own, system } from '../../../src/core/contracts/index.ts';
import type { Gate, Observed } from '../../../src/core/ports/index.ts';
import {
  haltPort,
  HaltRegister,
  openOperator,
  type Operator,
} from '../../../src/runtime/embedded/index.ts';
import { Go, Order, Risky, type SmallHost, SmallWorld, Work } from '../../core/host/world.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const A = 'aaaaaaaaaaaa';
const order = { to: A, account: 'order/1', n: 1 };
const allows: Gate = {
  policy: 'p1',
  decide: () => ({ verdict: 'allow', id: 'd1', policy: 'p1', reason: 'told' }),
};

let home: string;
let operator: Operator;
let register: HaltRegister;
let world: SmallWorld;
let host: SmallHost;
let rules: AutomaticHalts;
let forged: boolean;

beforeEach(async () => {
  home = temporaryDirectory('automatic');
  operator = openOperator(join(home, 'operator.seed'));
  register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
  world = new SmallWorld();
  forged = false;
  rules = new AutomaticHalts({
    register,
    operator: () => operator,
    scope: 'run/1',
    now: () => world.now,
  });
  host = world.host(A, {
    gate: allows,
    scopes: ['run/1'],
    observe: (seen: Observed) => rules.observe(seen),
    verify: () =>
      forged ? { reason: 'bad-signature', detail: 'the signature is not over this message' } : null,
    makeHalt: () => haltPort({ register, clock: { monotonic: () => world.now } }),
  });
  await new Promise((resolve) => setImmediate(resolve)); // the record was read
  world.pass(20);
});
afterEach(() => {
  register.close();
});

let serial = 0;
/** Whether an effect still starts here. */
function canRunEffect(): boolean {
  serial += 1;
  host.tell(world.say(host, Work, { ...order, n: serial }));
  world.pass(100);
  return host.outcomes.at(-1) === `job${serial} done`;
}
const breach = (source: string, name = 'drawdown', scope: string | null = null): void => {
  const said = world.say(host, Go, order, { source, ttl: 60_000 });
  const { type, hash: dataschema } = own.Breach;
  host.tell({
    ...said,
    type,
    dataschema,
    data: { breach: name, scope, detail: 'more was lost than may be' },
  });
  world.pass(20);
};
const inForce = (): string[] =>
  register
    .read()
    .inForce(null)
    .map(({ level, order: { scope, by } }) => `${level} ${scope} ${by}`);

describe('an automatic halt', () => {
  it('is triggered at once by a signature that does not match its message', () => {
    expect(canRunEffect()).toBe(true);
    forged = true;
    host.tell(world.say(host, Order, order)); // it claims no key: refused, and no more
    expect(inForce()).toEqual([]);
    host.tell(world.say(host, Order, order, { keyId: 'ab12' }));
    forged = false;
    expect(canRunEffect()).toBe(false);
    expect(inForce()).toEqual(['HALTED run/1 rule bad-signature on run/1']);
  });

  it('is triggered at once by a risky message that bypassed the policy gate, but not by one under an older policy', () => {
    host.tell(world.say(host, Risky, order, { approvals: ['d0@p0'] }));
    world.pass(20);
    expect(canRunEffect()).toBe(true);
    host.tell(world.say(host, Risky, order)); // from here: denied, and no more
    world.pass(20);
    expect(canRunEffect()).toBe(true);
    host.tell(world.say(host, Risky, order, { source: 'host:test/bbbbbbbbbbbb/desk' }));
    world.pass(20);
    expect(canRunEffect()).toBe(false);
    expect(inForce()).toEqual(['HALTED run/1 rule gate-bypass on run/1']);
  });

  it('is triggered at once by a report that a trading position is unknown, for the affected scope only', () => {
    breach('agent:test/risk', 'unknown-position', 'agent/order/1');
    expect(canRunEffect()).toBe(false);
    expect(inForce()).toEqual(['HALTED agent/order/1 rule unknown-position on run/1']);
    host.tell(world.say(host, Work, { ...order, account: 'order/2', n: (serial += 1) }));
    world.pass(100);
    expect(host.outcomes.at(-1)).toBe(`job${serial} done`);
  });

  it('is triggered at once for a trading venue where a crashed host had an effect in flight', async () => {
    host.react = (_, out) =>
      out.perform('order', {
        name: 'job',
        kind: 'once',
        payload: null,
        fence: 1,
        attempt: 1,
        deadline: null,
        scopes: ['agent/a', 'venue/x'],
      });
    host.tell(world.say(host, Order, order));
    world.pass(10);
    host.react = null;
    host.crash(10);
    world.pass(20);
    await new Promise((resolve) => setImmediate(resolve)); // the record was read
    world.pass(20);
    expect(canRunEffect()).toBe(true);
    expect(inForce()).toEqual(['HALTED venue/x rule unknown-position on run/1']);
  });

  it('is triggered by a breach of a risk limit only after three reports from two sources within a minute', () => {
    for (let n = 0; n < 5; n++) breach('agent:test/risk');
    expect(canRunEffect()).toBe(true);
    breach('agent:test/compliance');
    expect(canRunEffect()).toBe(false);
    expect(inForce()).toEqual(['HALTED run/1 rule drawdown on run/1']);
  });

  it('can be requested by an operator for any scope, and by an agent for itself and its sub-agents', () => {
    const ask = (source: string, kind: string, target: string): string | undefined => {
      const said = world.say(host, Go, order, { source });
      const { type, hash: dataschema } = system.HaltIntent;
      const data = {
        halt_id: 'stop-the-desk-01',
        scope: { kind, target },
        level: 'HALTED',
        epoch: 1,
        issued_by: source,
        reason: 'x',
      };
      const told = host.tell({ ...said, type, dataschema, data });
      world.pass(20);
      return told.refusal === null ? 'taken' : told.refusal?.detail;
    };
    expect(ask('agent:test/b', 'agent', 'order/1')).toContain('may only halt agent/b');
    expect(ask('agent:test/b', 'agent', 'b/helper')).toBe('taken');
    expect(canRunEffect()).toBe(true);
    expect(ask('agent:test/operator', 'global', '')).toBe('taken');
    expect(canRunEffect()).toBe(false);
    expect(inForce().toSorted()).toEqual([
      'HALTED agent/b/helper rule asked on run/1',
      'HALTED global rule asked on run/1',
    ]);
  });

  it("freezes the fleet when an operator's credential exceeds the command rate limit", () => {
    const command = (): string | undefined => {
      const told = host.tell(world.say(host, Order, order, { source: 'agent:test/operator' }));
      world.pass(20);
      return told.refusal === null ? 'taken' : told.refusal?.reason;
    };
    for (let n = 0; n < 3; n++) {
      rules.observe({
        kind: 'command',
        by: 'agent:test/operator',
        name: 'work.x',
        from: null,
        home: null,
      });
    }
    expect(inForce()).toEqual([]);
    for (let n = 0; n < 80; n++) {
      rules.observe({
        kind: 'command',
        by: 'agent:test/operator',
        name: 'work.x',
        from: null,
        home: null,
      });
    }
    expect(inForce()).toEqual(['FROZEN global rule command-rate on run/1']);
    world.pass(200);
    canRunEffect(); // the host looks at the record with each effect
    expect(command()).toBe('halted');
    expect(host.outcomes.at(-1)).toBe(`job${serial} done`); // work in hand goes on
  });

  it('freezes the fleet when a key is used from the wrong machine, and again if that machine lifts the freeze', () => {
    const write = (
      kind: 'halt' | 'resume',
      names: number | null,
      from: string,
      look = true,
    ): void => {
      const halts =
        kind === 'halt'
          ? ({ level: 'REDUCING', share: 0 } as const)
          : ({ level: null, share: 100 } as const);
      const draft = {
        scope: names === null ? 'venue/x' : 'global',
        kind,
        names,
        by: operator.name,
        reason: '',
        at: world.now,
        from,
      };
      expect(register.append({ ...draft, ...halts }, operator.sign)).toMatchObject({ ok: true });
      if (look) rules.checkNewOrders();
    };
    write('halt', null, 'home');
    expect(inForce()).toHaveLength(1);
    write('halt', null, 'elsewhere');
    expect(inForce()).toContain('FROZEN global rule unknown-host on run/1');
    write('resume', 3, 'elsewhere');
    expect(inForce()).toContain('FROZEN global rule unknown-host on run/1');
    write('resume', 5, 'home');
    expect(inForce()).toHaveLength(2);

    write('halt', null, 'elsewhere', false); // nobody runs here
    expect(inForce()).toHaveLength(3);
    new AutomaticHalts({
      register,
      operator: () => operator,
      scope: 'run/2',
      now: () => world.now,
    }).checkNewOrders();
    expect(inForce()).toContain('FROZEN global rule unknown-host on run/2');
  });
});
