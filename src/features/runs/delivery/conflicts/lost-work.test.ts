import { describe, expect, it } from 'vitest';
import { accountForHunks } from './account-for-hunks.ts';

/** Each file has its versions in the order base, other, own and result. */
function losses(files) {
  const merged = Object.entries(files).map(([path, [base, other, own, result]]) => ({
    path,
    base,
    other,
    own,
    result,
  }));
  return accountForHunks({
    files: merged.map((file) => ({ ...file, keeps: ['own', 'other'] })),
  }).map(
    ({ hunk, lines }) =>
      `${hunk.side} ${lines.map((line) => line.replace(/^([+-])\s*/, '$1')).join(' ')}`,
  );
}

const FORMAT =
  "function format(cents) {\n  const text = round(cents);\n  return text + ' USD';\n}\n";
const FREE = FORMAT.replace('return text', "return cents === 0 ? 'free' : text");
const block = (name) =>
  `describe('${name}', () => {\n  it('works', () => {\n    expect(ok).toBe(true);\n  });\n});\n`;
const edit = (...names) =>
  `def edit(\n    text,\n${names.map((name) => `    ${name}: str | None = None,\n`).join('')}):\n`;

const IN_LOOP =
  'def total(items):\n    for item in items:\n        add(item)\n        return result\n';
const AFTER_LOOP = IN_LOOP.replace('        return', '    return');
const rounded = (code) => code.replace('return result', 'return result + tax');
const sorted = (code) => code.replace('in items', 'in sorted(items)');
const STEPS = 'job:\n  env:\n    A: 1\n    retries: 2\n  steps:\n  - run: a\n';

describe('a resolution raises no question', () => {
  it.each([
    [
      'a line that leaves its loop',
      { 'a.py': [IN_LOOP, AFTER_LOOP, rounded(IN_LOOP), rounded(AFTER_LOOP)] },
    ],
    [
      'a narrower indentation',
      { 'a.py': [IN_LOOP, IN_LOOP.replaceAll('    ', '  '), rounded(IN_LOOP), rounded(IN_LOOP)] },
    ],
    [
      'the layout of a list',
      {
        'a.yml': [STEPS, STEPS.replace('  - run', '    - run'), `${STEPS}b: 1\n`, `${STEPS}b: 1\n`],
      },
    ],
    [
      'two edits of one line',
      { a: ['t = c\n', 't = max(0, c)\n', 't = round(c)\n', 't = max(0, round(c))\n'] },
    ],
    [
      'two long edits of a short line',
      { a: ['f(c)\n', 'f(a, b, d, c)\n', 'f(c, x, y, z)\n', 'f(a, b, d, c, x, y, z)\n'] },
    ],
    [
      'a renumbered file',
      { '02_a.sql': [null, null, 'add a\n', null], '03_a.sql': [null, null, null, 'add a\n'] },
    ],
    [
      'merged import lists',
      {
        a: [
          '',
          "import { a } from 'x';\n",
          "import { b } from 'x';\n",
          "import { a, b } from 'x';\n",
        ],
      },
    ],
    [
      'an import added to a wrapped list',
      {
        a: [
          '',
          'from x import (\n    b,\n)\n',
          'from x import a\n',
          'from x import (\n    a,\n    b,\n)\n',
        ],
      },
    ],
    [
      'one import that both add',
      { a: ['x\ny\n', 'import os\nx\ny\n', 'x\nimport os\ny\n', 'import os\nx\ny\n'] },
    ],
    [
      'tests that end alike',
      {
        a: [
          block('a'),
          block('a') + block('b'),
          block('a') + block('c'),
          block('a') + block('b') + block('c'),
        ],
      },
    ],
    [
      'an edit that follows moved code',
      { a: [FORMAT, '', FREE, ''], b: [null, FORMAT, null, FREE] },
    ],
    [
      'moved code that takes an edit along',
      {
        a: [FORMAT, FORMAT.replace('USD', 'EUR'), '', ''],
        b: [null, null, FORMAT, FORMAT.replace('USD', 'EUR')],
      },
    ],
    [
      'changed indentation',
      { a: [FORMAT, FREE, FORMAT.replaceAll('  ', '\t'), FREE.replaceAll('  ', '\t')] },
    ],
    [
      'a new caller of a renamed function',
      {
        a: [
          'def old(x):\n',
          'def new(x):\n',
          'def old(x):\ny = old(1)\n',
          'def new(x):\ny = new(1)\n',
        ],
      },
    ],
    [
      'two blocks under one key',
      {
        a: [
          'w:\n',
          'w:\n  env:\n    A: 1\n',
          'w:\n  env:\n    B: 2\n',
          'w:\n  env:\n    A: 1\n    B: 2\n',
        ],
      },
    ],
    [
      'an edit that both have made',
      {
        a: ['assert out == {\n', 'want = {\n', 'want = {\n', 'want = {\n'],
        b: ['', 'assert x == y\n', 'assert out == y\n', 'assert x == y\nassert out == y\n'],
      },
    ],
    [
      'a new parameter that resembles a removed one',
      {
        a: [edit('file'), edit() + edit(), edit('file', 'folder'), edit('folder') + edit('folder')],
      },
    ],
    [
      'two edits of a sentence without spaces',
      { a: ['价格很低\n', '价格很低廉\n', '新价格很低\n', '新价格很低廉\n'] },
    ],
  ])('with %s', (_, files) => {
    expect(losses(files)).toEqual([]);
  });
});

describe('an adapted line is asked about', () => {
  it.each([
    [
      'an import within a longer one',
      {
        a: [
          '',
          'from x import (\n    a,\n    b,\n)\n',
          'from x import a\n',
          'from x import (\n    a,\n    b,\n)\n',
        ],
      },
    ],
    [
      'a key that gets a name of its own',
      {
        a: [
          '',
          '"gone": "No coupon"\n',
          '"gone": "Signed out"\n',
          '"gone": "No coupon"\n"left": "Signed out"\n',
        ],
      },
    ],
    ['a renumbered field', { a: ['', 'int a = 3;\n', 'int b = 3;\n', 'int a = 3;\nint b = 4;\n'] }],
    [
      'a count that both have raised',
      { a: ['total = 3\n', 'total = 4\n', 'total = 4\n', 'total = 5\n'] },
    ],
  ])('as for %s', (_, files) => {
    expect(losses(files)).not.toEqual([]);
  });
});

describe('a resolution loses work', () => {
  it.each([
    [
      'the indentation of an edited line',
      { 'a.py': [IN_LOOP, AFTER_LOOP, rounded(IN_LOOP), rounded(IN_LOOP)] },
      ['other +return result'],
    ],
    [
      'the indentation below an edited line',
      { 'a.py': [AFTER_LOOP, sorted(AFTER_LOOP), IN_LOOP, sorted(AFTER_LOOP)] },
      ['own -return result +return result'],
    ],
    [
      "a key's new level",
      {
        'a.yml': [
          STEPS,
          STEPS.replace('    retries', '  retries'),
          `${STEPS}b: 1\n`,
          `${STEPS}b: 1\n`,
        ],
      },
      ['other -retries: 2 +retries: 2'],
    ],
    [
      'one edit of a line',
      { a: ['t = c\n', 't = max(c)\n', 't = round(c)\n', 't = round(c)\n'] },
      ['other +t = max(c)'],
    ],
    [
      'its own edit',
      { a: ['t = c\n', 't = max(c)\n', 't = round(c)\n', 't = max(c)\n'] },
      ['own +t = round(c)'],
    ],
    ['an operator', { a: ['a < b\n', 'a <= b\n', 'a < b\n', 'a < b\n'] }, ['other -a < b +a <= b']],
    [
      'a negation',
      { a: ['if (a)\n', 'if (!a)\n', 'if (a && b)\n', 'if (a && b)\n'] },
      ['other +if (!a)'],
    ],
    [
      'brackets',
      { a: ['a + b * c\n', '(a + b) * c\n', 'a + b * c\n', 'a + b * c\n'] },
      ['other -a + b * c'],
    ],
    [
      'a new order',
      {
        a: [
          'x\nread()\nlock()\ny\n',
          'x\nlock()\nread()\ny\n',
          'x\nread()\nlock()\ny\n',
          'x\nread()\nlock()\ny\n',
        ],
      },
      [expect.stringMatching(/^other -/)],
    ],
    [
      "the other side's number",
      { a: ['', 'limit = 10\n', '', 'limit = 20\n'] },
      ['other +limit = 10'],
    ],
    ['one of two values', { a: ['n = 30\n', 'n = 60\n', 'n = 90\n', 'n = 60\n'] }, ['own +n = 90']],
    [
      'a removed line',
      { a: ['a\ndebug()\n', 'a\n', 'a\ndebug()\nb\n', 'a\ndebug()\nb\n'] },
      ['other -debug()'],
    ],
    [
      'a removed word',
      { a: ['[a, old]\n', '[a]\n', '[a, old, b]\n', '[a, old, b]\n'] },
      ['other +[a]'],
    ],
    [
      'a deletion, in favour of an edit',
      { a: ['debug: true\n', null, 'debug: false\n', 'debug: false\n'] },
      ['other -debug: true'],
    ],
    [
      'an edit, in favour of a deletion',
      { a: ['debug: true\n', null, 'debug: false\n', null] },
      ['own +debug: false'],
    ],
    [
      'a removal from moved code',
      { a: [FORMAT, '', FORMAT.replace(" + ' USD'", ''), ''], b: [null, FORMAT, null, FORMAT] },
      ['own +return text;'],
    ],
    [
      'a line that the other side has in another function',
      {
        a: [
          'def f():\n  a\ndef g():\n  b\n',
          'def f():\n  check()\n  a\ndef g():\n  b\n',
          'def f():\n  a\ndef g():\n  check()\n  b\n',
          'def f():\n  a\ndef g():\n  check()\n  b\n',
        ],
      },
      expect.arrayContaining(['other +check()']),
    ],
  ])('if it drops %s', (_, files, wanted) => {
    expect(losses(files)).toEqual(wanted);
  });
});

describe('a comment is not code', () => {
  it.each([
    ['a.js', '// check(user);'],
    ['a.ts', 'log(); // check(user);'],
    ['a.go', '/*\ncheck(user);\n*/'],
    ['a.java', 'log(); /* check(user); */'],
    ['a.py', '"""\ncheck(user);\n"""'],
    ['a.rb', '=begin\ncheck(user);\n=end'],
    ['a.sh', 'true # check(user);'],
    ['a.sql', '-- check(user);'],
    ['a.lua', '--[[\ncheck(user);\n]]'],
    ['a.html', '<!--\ncheck(user);\n-->'],
    ['Dockerfile', '# check(user);'],
    ['a.unknown', '// check(user);'],
  ])('in %s', (path, result) => {
    expect(losses({ [path]: ['', 'check(user);\n', '', result] })).toEqual(['other +check(user);']);
  });

  it('but a lost comment is asked about', () => {
    expect(losses({ 'a.js': ['a();\n', 'a(); // why\n', 'a();\n', 'a();\n'] })).toEqual([
      'other +a(); // why',
    ]);
  });
});
