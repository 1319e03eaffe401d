import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseComment } from './commands.ts';

test.for([
  ['/skein retry', { name: 'retry' }, ''],
  ['  `/Skein Retry`.', { name: 'retry' }, ''],
  ['@bot /skein retry', { name: 'retry' }, ''],
  [
    'Fixed the token.\r\n/skein retry, with the new API',
    { name: 'retry' },
    'Fixed the token.\n with the new API',
  ],
  ['/skein approve', { name: 'approve' }, ''],
  ['/skein approve `ABCDEF0`', { name: 'approve', change: 'abcdef0' }, ''],
  ['/skein approve abc', { name: 'approve' }, 'abc'],
  ['/skein reject!', { name: 'reject' }, ''],
  ['/skein status?', { name: 'status' }, ''],
  ['/skein status\nThanks', { name: 'status' }, 'Thanks'],
  ['/skein budget $12.50', { name: 'budget', usd: 12.5 }, ''],
  ['/skein budget 8 USD', { name: 'budget', usd: 8 }, ''],
  ['/skein', { name: 'help' }, ''],
  ['/skein help', { name: 'help' }, ''],
  ...[
    'retyr',
    'aprove abcdef0',
    'budgte 5',
    'reject abcdef0',
    'budget',
    'budget -1',
    'budget 1e3',
    'budget 1,000',
    'budget 1000001',
  ].map((unknown) => [`/skein ${unknown}`, { name: 'help', unknown }, '']),
])('the comment %j is parsed as a /skein command', ([comment, command, text]) => {
  expect(parseComment(comment, 'bot')).toMatchObject({ text });
  expect(parseComment(comment, 'bot').command).toEqual(command);
});

test.for([
  ['/skein use a map', 'use a map'],
  ['/skein: retrying is wrong here', 'retrying is wrong here'],
  ['/skein reject empty names', 'reject empty names'],
  ['/skein revert abc1234', 'revert abc1234'],
  ['/skein fix 12', 'fix 12'],
  ['/skein add cafe', 'add cafe'],
  ['/skein\nUse a map.', 'Use a map.'],
  ['/skein 修正して', '修正して'],
])(
  'the comment %j is parsed as an instruction for the agent, not as a /skein command',
  ([comment, text]) => {
    expect(parseComment(comment, 'bot')).toEqual({ command: null, text, address: 'prefix' });
  },
);

test.for([
  ['Thanks, @Bot.', 'bot', 'mention'],
  ['(@bot) rename it', 'bot', 'mention'],
  ['@my-app rename it', 'my-app[bot]', 'mention'],
  ['```\ncode\n```\n@bot rename it', 'bot', 'mention'],
  ['@bottle, @bot-two and @bot.two', 'bot', null],
  ['mail@bot or https://example.com/@bot', 'bot', null],
  ['`@bot`', 'bot', null],
  ['@ rename it', '', null],
  ['> @bot rename it\n> /skein retry\nNo.', 'bot', null],
  ['````\n```\n/skein retry\n````', 'bot', null],
  ['~~~\n/skein retry', 'bot', null],
  ['You could comment /skein retry', 'bot', null],
  ['/skeinny retry', 'bot', null],
  ['/skein/ticket-1 is the branch', 'bot', null],
])(
  'detects whether the comment %j addresses the bot account %j (expected: %s)',
  ([comment, account, address]) => {
    expect(parseComment(comment, account)).toEqual({ command: null, text: comment, address });
  },
);

test('parsing always removes the command from the text, so that repeated parsing terminates', () => {
  const word = fc.constantFrom(
    '/skein',
    'retry',
    'approve',
    'budget',
    '5',
    '@bot',
    '`',
    '```',
    '>',
    ' ',
    '\n',
    '\r\n',
    'x',
  );
  const isShorter = fc.property(
    fc.string({ unit: word, maxLength: 30, size: 'max' }),
    (comment) => {
      const { command, text } = parseComment(comment, 'bot');
      return command === null || text.length <= comment.length - '/skein'.length;
    },
  );
  fc.assert(isShorter, { seed: 1, numRuns: 1000 });
});
