/**
 * The reader's repository in the guides about runs: a small shop, with a scripted `claude` on the
 * PATH.
 */
import { readFileSync } from 'node:fs';
import { type Project, scratchProject } from './examples.ts';

const SHOP = {
  'package.json': '{ "name": "shop", "type": "module", "scripts": { "test": "node --test" } }\n',
  'README.md': '# Shop\n',
  'src/price.js': 'export function formatPrice(cents) {\n  return `$${cents / 100}`;\n}\n',
  'test/price.test.js': `import assert from 'node:assert';
import test from 'node:test';
import { formatPrice } from '../src/price.js';

test('formats a price', () => assert.equal(formatPrice(1999), '$19.99'));
`,
};

export function shopProject(files: Readonly<Record<string, string>> = {}): Project {
  const project = scratchProject({ git: true, files: { ...SHOP, ...files } });
  const agent = readFileSync(new URL('shop-agent.mjs', import.meta.url), 'utf8');
  project.write({
    '../bin/claude': `#!${process.execPath}\n${agent}`,
    '../home/.claude/fixes.log': '',
  });
  return project;
}
