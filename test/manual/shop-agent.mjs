// Stands in for `claude` in the guides about runs. It makes the edits that each guide describes,
// including the mistakes.
const fs = process.getBuiltinModule('node:fs');
const path = process.getBuiltinModule('node:path');

const task = JSON.parse(fs.readFileSync(process.env.SKEIN_TASK_FILE, 'utf8'));
const prompt = process.argv.at(-1);
const isRetry = task.failures.length > 0;
const isCheap = process.argv.includes('haiku');
const emit = (event) => console.log(JSON.stringify(event));

function write(file, text) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
  emit({
    type: 'assistant',
    message: {
      content: [{ type: 'tool_use', id: file, name: 'Write', input: { file_path: file } }],
    },
  });
}

/** `cases` maps the name of a test to the arguments of its assertion. */
function writeTests(file, name, source, cases) {
  const imports = `import assert from 'node:assert';\nimport test from 'node:test';\nimport { ${name} } from '../src/${source}.js';\n\n`;
  const tests = Object.entries(cases).map(
    ([title, values]) => `test('${title}', () => assert.equal(${values}));\n`,
  );
  write(`test/${file}.test.js`, imports + tests.join(''));
}

const writePrice = (body) =>
  write('src/price.js', `export function formatPrice(cents) {\n  ${body}\n}\n`);
const TWO_DECIMALS = 'return `$${(cents / 100).toFixed(2)}`;';
const APPENDED_ZERO =
  'const text = `$${cents / 100}`;\n  return cents % 10 === 0 ? `${text}0` : text;';
const PADDED = "return `$${cents / 100}`.padEnd(6, '0');";

function fixPrice(body) {
  writePrice(body);
  writeTests('zero', 'formatPrice', 'price', {
    'keeps a trailing zero': "formatPrice(1050), '$10.50'",
  });
  return 'Prices now keep their trailing zero.';
}

/**
 * Each run gives a task a directory of its own, and the sandbox keeps what an agent writes to its
 * state folder.
 */
function countEarlierFixes() {
  const log = path.join(process.env.HOME, '.claude/fixes.log');
  const earlier = fs.readFileSync(log, 'utf8').split('\n');
  fs.appendFileSync(log, `${process.cwd()}\n`);
  // A candidate that starts beside another has its attempt's number in its directory. The first
  // candidate is attempt 2.
  const attempt = Number(/-candidate-(\d+)-/.exec(process.cwd())?.[1] ?? 2);
  return attempt - 2 + earlier.filter((directory) => directory === process.cwd()).length;
}

function reproduce() {
  writeTests('decimals', 'formatPrice', 'price', {
    'ten cents': "formatPrice(1050), '$10.50'",
    'whole dollars': "formatPrice(1000), '$10.00'",
    'a free item': "formatPrice(0), '$0.00'",
  });
  const requirements = [
    { text: 'prices have two decimals', tests: ['ten cents', 'whole dollars', 'a free item'] },
  ];
  write('skein-reproduction.json', JSON.stringify({ requirements }));
  return 'Wrote three tests.';
}

function review() {
  if (!task.title.includes('refunds')) return 'VERDICT: PASS';
  writeTests('free', 'formatPrice', 'price', { 'a free item has no sign': "formatPrice(0), '$0'" });
  return 'VERDICT: HOLD a free item now costs -$0';
}

/** By a part of the task's title. Each returns the agent's last message. */
const TASKS = {
  'two decimals': () => fixPrice(isCheap ? 'return `$${Math.round(cents / 100)}`;' : TWO_DECIMALS),
  // Its second fix in a run, a retry or another candidate, is the right one.
  'lose a zero': () => fixPrice([APPENDED_ZERO, TWO_DECIMALS, PADDED][countEarlierFixes()]),
  'cart total'() {
    const debugging = prompt.includes('console.log') && !isRetry ? '  console.log(prices);\n' : '';
    write(
      'src/cart.js',
      `export function total(prices) {\n${debugging}  return prices.reduce((sum, price) => sum + price, 0);\n}\n`,
    );
    writeTests('cart', 'total', 'cart', { 'adds up prices': 'total([100, 250]), 350' });
    return 'Added total().';
  },
  refunds() {
    writePrice(
      `return \`\${cents ${isRetry ? '>=' : '>'} 0 ? '' : '-'}$\${Math.abs(cents) / 100}\`;`,
    );
    writeTests('refund', 'formatPrice', 'price', {
      'puts the sign first': "formatPrice(-525), '-$5.25'",
    });
    return 'Refunds start with their sign.';
  },
  shipping() {
    write(
      'src/shipping.js',
      'export function shipping(cents) {\n  if (cents >= 5000) {\n    return 0;\n  }\n  return 499;\n}\n',
    );
    writeTests('shipping', 'shipping', 'shipping', {
      'charges for a small order': 'shipping(1000), 499',
    });
    return 'Added shipping().';
  },
  README() {
    const lines = fs.readFileSync('README.md', 'utf8').split('\n');
    const kept = lines.filter((line) => !/^(?:<{7}|={7}|>{7}|\|{7}|Prices|$)/.test(line));
    write('README.md', `${[...kept, 'Prices are in cents.'].join('\n\n')}\n`);
    return 'Described prices in the README.';
  },
  changelog() {
    write('CHANGELOG.md', '# Changes\n\n- Prices have two decimals.\n');
    return 'Started a changelog.';
  },
  'in CI'() {
    write('.gitlab-ci.yml', 'test:\n  image: node:24\n  script: npm test\n');
    return 'Added a test job.';
  },
  thousands() {
    if (isRetry) {
      writePrice("return `$${(cents / 100).toLocaleString('en-US')}`;");
      write(
        'test/price.test.js',
        fs.readFileSync('test/price.test.js', 'utf8').replace('test.skip(', 'test('),
      );
      writeTests('thousands', 'formatPrice', 'price', {
        'separates thousands': "formatPrice(123456), '$1,234.56'",
      });
    } else {
      writePrice("return `$${Math.round(cents / 100).toLocaleString('en-US')}`;");
      write(
        'test/price.test.js',
        fs.readFileSync('test/price.test.js', 'utf8').replace('test(', 'test.skip('),
      );
    }
    return 'Prices have a thousands separator.';
  },
  'sales tax'() {
    const rate = /(\d+)%/.exec(JSON.stringify(task.conversation ?? []))?.[1];
    if (rate === undefined) return 'Which tax rate should I use?';
    write(
      'src/tax.js',
      `export function tax(cents) {\n  return Math.round((cents * ${rate}) / 100);\n}\n`,
    );
    writeTests('tax', 'tax', 'tax', { 'computes the tax': `tax(100), ${rate}` });
    return `Added tax() at ${rate}%.`;
  },
};

const [, work] = Object.entries(TASKS).find(([part]) => task.title.includes(part));
const result = prompt.includes('Write a reproduction')
  ? reproduce()
  : prompt.includes('Review a change')
    ? review()
    : work();
emit({ type: 'assistant', message: { content: [{ type: 'text', text: result }] } });
emit({
  type: 'result',
  subtype: 'success',
  is_error: false,
  result,
  total_cost_usd: isCheap ? 0.05 : 0.25,
});
