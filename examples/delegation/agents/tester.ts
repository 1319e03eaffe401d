/**
 * The demo's third agent. It writes a reproduction of each bug while the fix is being made, and the
 * fixing agent cannot read it.
 */
import { writeFileSync } from 'node:fs';
import { addTest, task } from './edit.ts';

/** Naming the command that runs only this test saves Skein from running the whole suite for it. */
function reproduce(name: string, body: string): void {
  addTest(name, body);
  const command = `'${process.execPath.replaceAll("'", `'\\''`)}' --test test/${name}.test.js`;
  writeFileSync('skein-reproduction.json', JSON.stringify({ command }));
}

if (task.id === 'timeout') {
  reproduce(
    'timeout-event',
    `test('the timeout event fires without a callback', async (t) => {
  const response = await inject((_req, res) => {
    res.setTimeout(1)
    const fallback = setTimeout(() => res.end('no event'), 50)
    res.on('timeout', () => {
      clearTimeout(fallback)
      res.end('timed out')
    })
  }, '/')
  t.assert.strictEqual(response.payload, 'timed out')
})
`,
  );
} else if (task.id === 'query') {
  reproduce(
    'url-query',
    `test('url.query can be a string', async (t) => {
  const url = { pathname: '/search', query: 'a=1' }
  const response = await inject((req, res) => res.end(req.url), { url })
  t.assert.strictEqual(response.payload, '/search?a=1')
})
`,
  );
}
