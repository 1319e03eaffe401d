// Loads an entry point of the installed package with Node's own loader, where a bundler or jest does not see it. Skein starts threads and
// processes from its files and imports optional packages, so it can be neither bundled nor run as CommonJS in a sandbox.
'use strict';

// Under jest, `process` is a copy whose built-in modules are jest's.
const outer = process.getBuiltinModule('node:vm').runInThisContext('globalThis');
const builtIn = (name) => outer.process.getBuiltinModule(`node:${name}`);
const { dirname, isAbsolute, join } = builtIn('path');
const { createRequire } = builtIn('module');
const { getCallSites, types } = builtIn('util');

module.exports = (file) => {
  const manifest = findManifest();
  // A copy, because jest and bundlers add properties to what a module exports.
  return Object.defineProperty(
    { ...createRequire(manifest)(join(dirname(manifest), file)) },
    '__esModule',
    { value: true },
  );
};

if (typeof jest === 'object' && outer !== globalThis) shareSandbox(jest);

function findManifest() {
  // Bundlers replace `__filename`, or leave it undefined. The stack has the file that really runs.
  const [{ scriptName }] = getCallSites(1, { sourceMap: false });
  const here = scriptName.startsWith('file:')
    ? builtIn('url').fileURLToPath(scriptName)
    : scriptName;
  const places = [here, join(outer.process.cwd(), 'package.json')].filter((place) =>
    isAbsolute(place),
  );
  for (const place of places) {
    try {
      return createRequire(place).resolve('skein/package.json');
    } catch (error) {
      if (error.code !== 'MODULE_NOT_FOUND') throw error;
    }
  }
  throw new Error(
    `Skein is loaded at run time and is not part of the bundle, and it is not installed at or above ${[...new Set(places.map((place) => dirname(place)))].join(' or ')}: install its package there`,
  );
}

// Skein runs outside the test's sandbox, which has its own environment variables and built-in classes.
function shareSandbox(jest) {
  const saved = Symbol.for('skein.environment');
  const real = (outer[saved] ??= outer.process.env);
  Object.defineProperty(outer.process, 'env', {
    configurable: true,
    enumerable: true,
    get: () => (jest.isEnvironmentTornDown?.() ? real : process.env),
    set(value) {
      Object.defineProperty(outer.process, 'env', { value, writable: true });
    },
  });
  const checks = {
    Date: types.isDate,
    Error: types.isNativeError,
    Promise: types.isPromise,
    RegExp: types.isRegExp,
  };
  for (const [name, check] of Object.entries(checks)) {
    Object.defineProperty(outer[name], Symbol.hasInstance, {
      configurable: true,
      value: hasInstance(outer[name], check),
    });
  }
}

function hasInstance(builtInClass, check) {
  return function (value) {
    return (
      Function.prototype[Symbol.hasInstance].call(this, value) ||
      (this === builtInClass && check(value))
    );
  };
}
