import { describe, expect, it } from 'vitest';
import { accountForHunks } from './account-for-hunks.ts';

const GREETING = 'const text = `Hi ${shared.name}`;';
const RETURN = 'return finish(text, "!");';
const wrap = (...lines) =>
  `function greet(user) {\n${lines.map((line) => `  ${line}\n`).join('')}}\n`;
const FILE = {
  path: 'a.js',
  keeps: ['own', 'other'],
  base: wrap('start();', 'pause();'),
  other: wrap('start();', 'pause();'),
  own: wrap('const hello = greeting(user);', 'start();', 'pause();', 'return hello.trim();'),
  result: wrap(
    GREETING,
    'start(); // refuse(banned, user);',
    '/*',
    'parked(old, line);',
    '*/',
    'pause();',
    `${RETURN} // shout`,
  ),
};

function answersTo(messages, file = FILE, asked = FILE) {
  const ids = accountForHunks({ files: [asked] }).map(({ hunk }) => hunk.id);
  return accountForHunks({ files: [file], answers: { asked: ids, messages } }).map(
    ({ answer }) => answer,
  );
}

describe('an answer', () => {
  it.each([
    `1. \`${GREETING}\``,
    `1) \`\` ${GREETING} \`\``,
    `- **1.** Now \`    ${GREETING}\`, which greets.`,
    `**1**: "${GREETING}"`,
    `### Hunk 1 (a.js)\n\n\`\`\`js\n\t${GREETING}\n\`\`\``,
    `* #1 — replaced by:\n  - \`${GREETING.replaceAll('`', '\\`')}\``,
    `| 1 | \`const hello = greeting(user);\` | \`${GREETING}\` |`,
    `1 and 2: ${GREETING}`,
    `Edits 1-2: \`${GREETING}\`\r\n`,
    `\`1. ${GREETING}\``,
    '1. `text = `Hi ${shared.name}…`',
    `1. Merged both.\n2. Ran the tests.\n\nMy answers:\n1. \`${GREETING}\`. Dropped: nothing`,
  ])('quotes a replacement in %j', (message) => {
    expect(answersTo([message])[0]).toEqual({ replacement: GREETING });
  });

  it.each([RETURN, `${RETURN} // shout`])('may leave out a trailing comment: %s', (line) => {
    expect(answersTo([`2. \`${line}\``])).toEqual([
      undefined,
      { replacement: `${RETURN} // shout` },
    ]);
  });

  it.each([
    '1. dropped: unused',
    '- **1. Dropped:** unused',
    '1) Dropped — unused',
    '1. `const hello` - dropped: unused',
  ])('gives a reason in %j', (message) => {
    expect(answersTo([message])[0]).toEqual({ dropped: 'unused' });
  });

  it.each([
    '',
    'I kept everything.',
    '1. I kept everything.',
    '1. Restored.',
    '1. dropped:',
    '1. Dropped nothing.',
    '1. dropped: why',
    '1. Nothing was dropped, all is kept.',
    '1. Kept as `text`.',
    '1. `const hello = greeting(user);`',
    '1. `pause();`',
    '1. `refuse(banned, user);`',
    '1. `start(); // refuse(banned, user);`',
    '1. `parked(old, line);`',
    `\`${GREETING}\``,
    `11. \`${GREETING}\``,
    `1. All is kept.\n\nThe file now has \`${GREETING}\`.`,
  ])('is missing in %j', (message) => {
    expect(answersTo([message])[0]).toBeUndefined();
  });

  it('keeps its number when an earlier hunk is restored', () => {
    const restored = {
      ...FILE,
      result: wrap('const hello = greeting(user);', 'start();', 'pause();', RETURN),
    };
    expect(answersTo([`1. Restored.\n2. \`${RETURN}\``], restored)).toEqual([
      { replacement: RETURN },
    ]);
  });

  it('counts in later attempts, unless one of them gives another', () => {
    expect(answersTo(['1. dropped: a\n2. dropped: b', '2. dropped: c', 'Fixed the test.'])).toEqual(
      [{ dropped: 'a' }, { dropped: 'c' }],
    );
  });

  it('cannot quote the line that has returned', () => {
    const file = { ...FILE, other: wrap('start();'), own: FILE.base, result: FILE.base };
    expect(answersTo(['1. `pause();`'], file, file)).toEqual([undefined]);
  });

  it('may quote a comment for a comment', () => {
    const file = {
      ...FILE,
      own: wrap('// Starts it.', 'start();', 'pause();'),
      result: wrap('// Runs both steps.', 'start();', 'pause();'),
    };
    expect(answersTo(['1. `// Runs both steps.`'], file, file)).toEqual([
      { replacement: '// Runs both steps.' },
    ]);
  });
});
