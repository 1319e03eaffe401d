import { expect, it } from 'vitest';
import { MessageFailedError } from '../core/kernel/index.ts';
import { commandLetters, deadLetterCommands } from './dead-letters.ts';

async function whichAreGone(ask) {
  const outcomes = await commandLetters(ask, ['own/a', 'own/b'], { action: 'drop' }, () => '');
  return outcomes.map(({ isGone }) => isGone);
}

it('tells a missing letter from a refused one by the reason, whatever the text says', async () => {
  const commands = deadLetterCommands(async (_contract, { key }) => {
    if (key === 'own/a') throw new MessageFailedError('no', { reason: 'not-found' });
    throw new MessageFailedError('the receiver of own/b does not exist', { reason: 'invalid' });
  });
  expect(await whichAreGone(commands['dead-letters'])).toEqual([true, false]);
});

it('recognizes a missing letter in the answer of a host of 0.7.0', async () => {
  const errors = ['dead letter own/a does not exist: it may already have been retried', 'halted'];
  expect(await whichAreGone(async () => ({ ok: true, errors }))).toEqual([true, false]);
});
