import { expect, it } from 'vitest';
import { mayReachSharedState } from './shared-state.ts';

const PYTHON = { 'test_a.py': 'import fee\ndef test_a():\n    assert fee.total(1) == 1\n', 'fee.py': '' };
const MOCHA = { 'test/a.js': "const fee = require('../fee');\nit('adds', () => fee.total(1));\n", 'fee.js': '' };

function reaches(changed: Record<string, string>) {
  const files = { ...(Object.keys(changed)[0].endsWith('.py') ? PYTHON : MOCHA), ...changed };
  const [[test, text]] = Object.entries(files);
  return mayReachSharedState({ treeFiles: Object.keys(files), readFile: async (path) => files[path] ?? null }, test, text);
}

it.for<Record<string, string>>([
  {
    'fee.py':
      '"""Fees."""\nimport math\nRATE = 1.5\n\ndef total(n: int, k=2) -> int:\n    fee = n * RATE\n\n    return math.ceil(fee)\n',
  },
  {
    'fee.py': 'def total(text):\n    seen = {}\n    for word in text.split():\n        seen[word] = f"{word}"\n    return seen\n',
  },
  { 'fee.py': 'from shop.a import b as c', 'src/shop/a.py': 'from .b import b', 'src/shop/b.py': '', 'src/shop/db.py': 'A = {}' },
  { 'test_a.py': 'import pytest\nALL = [1]\n@pytest.mark.parametrize("n", ALL)\ndef test_a(n):\n    with pytest.raises(E): n()' },
  { 'test_a.py': 'import unittest\nclass A(unittest.TestCase):\n    def test_a(self):\n        self.assertEqual(1, 1)\n' },
  { 'fee.js': "'use strict';\nconst RATE = 1;\nexports.total = (n) =>\n  Math.ceil(n * RATE);\n" },
  {
    'fee.js':
      'function total(all) {\n  let sum = 0;\n  for (const n of all) sum += n;\n  return sum;\n}\nmodule.exports = { total };',
  },
  { 'fee.js': "export { total } from './lib';", 'lib/index.ts': 'export function total(n: number): number {\n  return n;\n}' },
  {
    'test/a.js': "import { expect } from 'chai';\ndescribe('a', function () {\n  it('b', () => expect({ a: 1 }).to.be.ok);\n});",
  },
])('finds no shared state in %j', async (files) => {
  expect(await reaches(files)).toBe(false);
});

it.for<Record<string, string>>([
  ...[
    'def total():\n    global RATE\n    RATE = 1',
    'RATES = {}',
    'settings = Settings()',
    'class Fee:\n    def a(self):\n        pass\n    rates = []',
    'def total(n, seen={}):\n    pass',
    '@remember\ndef total(n):\n    pass',
    'def total(n):\n    total.rate, b = 1, 2',
    'def total(n):\n    import decimal',
  ].map((source) => ({ 'fee.py': source })),
  ...[
    'alias = fee\nalias.RATE = 1',
    'vars(fee).update(RATE=1)',
    'f"{setattr(fee, name, 1)}"',
    'from unittest import TestCase, mock',
    'import pytest as p',
    'import os',
    'def test_a(settings): pass',
  ].map((source) => ({ 'test_a.py': source })),
  { 'fee.py': 'from a import b', 'a.py': 'import b', 'b.py': 'RATES = []' },
  { 'fee.py': 'import shop.a', 'shop/a.py': '', 'shop/db.py': 'A = {}' },
  { 'fee.py': 'import random', 'shop/random.py': '' },
  { 'conftest.py': '@pytest.fixture(autouse=True)\ndef reset(): pass' },
  ...[
    'let rate;',
    'let rate = 2;',
    'const cache = new Map;',
    'module.exports = { rates: [] };',
    'exports.total = (() => { let n = 0; return () => n++; })();',
    'exports.total = () => {\nexports.rate = 1;\n};',
    'function rate() {}\nexports.total = () => { rate = () => 1; };',
    'export class Fee { static rates = []; }',
    'const WORD = /a/g;',
    "const rates = require('./rates.json');",
  ].map((source) => ({ 'fee.js': source })),
  ...[
    "require('../fee').rate = 1;",
    "Object.assign(require('../fee'), { rate: 1 });",
    "process.chdir('a');",
    'const alias = fromSetup;',
    "require('sinon');",
    "const load = require; load('fs');",
  ].map((source) => ({ 'test/a.js': source })),
])('suspects shared state in %j', async (files) => {
  expect(await reaches(files)).toBe(true);
});
