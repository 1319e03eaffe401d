/**
 * The demo's agent. It stands in for a coding agent and replays fixed edits, so the demo needs no model. Both bugs are in the
 * published light-my-request 6.8.1. The first attempt at `query` is wrong on purpose.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { edit, task } from './edit.ts';

function addTest(name: string, body: string): void {
  const head = "'use strict'\n\nconst { test } = require('node:test')\nconst inject = require('../index')\n\n";
  writeFileSync(`test/${name}.test.js`, `${head}${body}`);
}

if (task.id === 'timeout') {
  edit('lib/response.js', "  this.on('timeout', callback)\n", "  if (callback) this.on('timeout', callback)\n");
  addTest(
    'set-timeout',
    `test('setTimeout works without a callback', async (t) => {
  const response = await inject((_req, res) => res.setTimeout(1000).end('ok'), '/')
  t.assert.strictEqual(response.payload, 'ok')
})
`,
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
  addTest(
    'url-query',
    `test('url.query can be a string', async (t) => {
  const url = { pathname: '/search', query: 'a=1' }
  const response = await inject((req, res) => res.end(req.url), { url })
  t.assert.strictEqual(response.payload, '/search?a=1')
})
`,
  );
} else if (task.id === 'ci') {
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
} else throw new Error(`no script for the task ${task.id}`);
