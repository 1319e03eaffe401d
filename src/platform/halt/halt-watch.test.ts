import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { HaltRegister, openOperator } from '../../runtime/embedded/index.ts';
import { StagedAgents, watchRun } from './halt-watch.ts';

it('an agent that waits for machine capacity reports the wait and its start', async () => {
  const home = temporaryDirectory('turns');
  const register = new HaltRegister({ path: join(home, 'halt.db') });
  let places = 1;
  const agents = new StagedAgents({
    register,
    scope: 'run/1',
    scopes: ['run/1'],
    since: () => 0,
    full: 2,
    places: () => places,
    operator: () => {
      throw new Error('nobody orders anything');
    },
    durations: () => [],
    pause: async () => void (places = 2),
  });
  const said: string[] = [];
  const first = Promise.withResolvers<void>();
  const turn = (name: string, work: Promise<void>): Promise<void> => {
    const begin = (): Promise<void> => (said.push(`${name} begins`), work);
    const says = async (why: string): Promise<void> => void said.push(`${name}: ${why}`);
    return agents.runWhenAdmitted([], new AbortController().signal, begin, () => true, says);
  };
  const both = [turn('one', first.promise), turn('two', Promise.resolve())];
  await both[1];
  first.resolve();
  await both[0];
  expect(said).toEqual([
    'one begins',
    'two: waits for its turn: this machine has capacity for 1 at a time',
    'two: ',
    'two begins',
  ]);
  register.close();
});

it.each([
  ['FROZEN', 'drain'],
  ['REDUCING', 'drain'],
  ['HALTED', 'kill'],
])('a halt of the level %s tells its run to %s', async (level, expected) => {
  const home = temporaryDirectory('run-halt');
  const path = join(home, 'halt.db');
  const operator = openOperator(join(home, 'operator.seed'));
  const register = new HaltRegister({ path, authority: operator.alone });
  const order = {
    scope: 'run/1',
    kind: 'halt',
    level,
    names: null,
    share: 0,
    by: operator.name,
    reason: '',
    at: Date.now(),
  };
  register.append(order, operator.sign);

  const calls = [];
  const note = (name) => async () => void calls.push(name);
  await watchRun(path, '1', ['run/1'], {
    drain: note('drain'),
    kill: note('kill'),
    hold: note('hold'),
  }).close();
  register.close();
  expect(calls).toEqual([expected]);
});
