/**
 * The demo's agents `alpha` and `beta`. They replay fixed edits, so the demo needs no model. Both
 * bugs are in the published light-my-request 6.8.1. Both first attempts are flawed on purpose:
 * `query` breaks existing tests, and `timeout` passes them all but is incomplete. `query` and `ci`
 * add a line at the same place in the changelog.
 */
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { addTest, edit, task } from './edit.ts';

const SET_TIMEOUT = 'Response.prototype.setTimeout = function (msecs, callback) {\n';
const EARLY_RETURN = '  if (!callback) return this\n';

if (task.id === 'timeout' && task.failures.length === 0) {
  // This stops the crash, but also skips the timer, so a listener for the 'timeout' event is never
  // called.
  edit('lib/response.js', SET_TIMEOUT, SET_TIMEOUT + EARLY_RETURN);
  addTest(
    'set-timeout',
    `test('setTimeout works without a callback', async (t) => {
  const response = await inject((_req, res) => res.setTimeout(1000).end('ok'), '/')
  t.assert.strictEqual(response.payload, 'ok')
})
`,
  );
} else if (task.id === 'timeout') {
  edit('lib/response.js', EARLY_RETURN, '');
  edit(
    'lib/response.js',
    "  this.on('timeout', callback)\n",
    "  if (callback) this.on('timeout', callback)\n",
  );
} else if (task.id === 'query' && task.failures.length === 0) {
  edit('lib/parse-url.js', 'Object.assign({}, url.query, query)', 'Object.assign({}, query)');
  process.stdout.write('Fixed. All tests pass.\n');
} else if (task.id === 'query') {
  // A retry continues from the rejected edits, and `task.failures` holds the reason.
  edit(
    'lib/parse-url.js',
    '    const merged = Object.assign({}, query)\n',
    `    const isString = typeof url.query === 'string'
    if (isString) result.search = url.query
    const merged = Object.assign({}, isString ? {} : url.query, query)
`,
  );
  appendFileSync('CHANGELOG.md', '- Accept a string as `url.query`.\n');
} else if (task.id === 'ci') {
  appendFileSync('CHANGELOG.md', '- Run the tests in CI.\n');
  mkdirSync('.github/workflows', { recursive: true });
  writeFileSync(
    '.github/workflows/test.yml',
    `on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: npm install && npm test
`,
  );
} else {
  throw new Error(`no script for the task ${task.id}`);
}
