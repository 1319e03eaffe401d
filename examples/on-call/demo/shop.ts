/**
 * The shop's git repository, in which `coupons.js` fails for a cart without a coupon, and the
 * scripted model that knows the fix.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { hasFullSandbox } from 'skein/runs';

export interface ModelRequest {
  readonly kind: 'diagnosis' | 'coding';
  /** For a diagnosis, the directory of the node that asks. */
  readonly directory?: string;
  /** Resolves when the connection ends. */
  readonly closed: Promise<unknown>;
}

const FIX = 'export default (cart) => cart.total - (cart.coupon?.amount ?? 0);\n';
const FILES = {
  'package.json': '{ "type": "module" }\n',
  'coupons.js': 'export default (cart) => cart.total - cart.coupon.amount;\n',
  'search.js': 'export default () => [];\n',
  'test.js': `import assert from 'node:assert';
import { test } from 'node:test';
import price from './coupons.js';
test('with a coupon', () => assert.equal(price({ total: 10, coupon: { amount: 3 } }), 7));
test('without a coupon', () => assert.equal(price({ total: 10 }), 10));
`,
  'agent.js': `import { writeFileSync } from 'node:fs';
const [url, prompt] = process.argv.slice(2);
const response = await fetch(url, { method: 'POST', body: JSON.stringify({ prompt }) });
writeFileSync('coupons.js', await response.text());
`,
};

export function git(directory: string, ...args: string[]): string {
  const identity = ['-c', 'user.name=Demo', '-c', 'user.email=demo@localhost'];
  const env = { PATH: process.env['PATH'] };
  return execFileSync('git', [...identity, ...args], {
    cwd: directory,
    env,
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();
}

// The agent is the demo's own script, so it may run unconfined on a machine without the sandbox.
const isSandboxed = await hasFullSandbox();

/** Returns the path of the bare repository. */
export function createShop(directory: string, modelUrl: string): string {
  const draft = join(directory, 'draft');
  const origin = join(directory, 'shop.git');
  const settings = JSON.stringify({
    checks: [{ name: 'test', command: `node --test` }],
    agents: { scripted: { command: `node agent.js ${modelUrl} {prompt}`, price: 1 } },
    sandbox: { enabled: isSandboxed },
  });
  git(directory, 'init', '-b', 'main', draft);
  for (const [name, content] of Object.entries({ ...FILES, 'skein.yaml': settings })) {
    writeFileSync(join(draft, name), content);
  }
  git(draft, 'add', '-A');
  git(draft, 'commit', '-m', 'Add coupons');
  git(directory, 'clone', '--bare', draft, origin);
  return origin;
}

/**
 * Resolves with the model's URL. Each answer waits for `onRequest`, so the demo can interrupt an
 * agent in the middle of a call.
 */
export async function startModel(
  onRequest: (request: ModelRequest) => Promise<void>,
): Promise<string> {
  const server = createServer((request, response) => {
    const closed = new Promise((resolve) => response.on('close', resolve));
    const answer = async (): Promise<void> => {
      const { prompt, directory } = JSON.parse(await text(request));
      const kind = prompt.startsWith('Which feature') ? 'diagnosis' : 'coding';
      const feature = prompt.includes('coupon') ? 'coupons' : 'search';
      await onRequest({ kind, directory, closed });
      response.end(kind === 'coding' ? FIX : feature);
    };
    answer().catch(() => response.writeHead(500).end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : address}`;
}
