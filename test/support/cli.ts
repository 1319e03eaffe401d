import { join } from 'node:path';

/**
 * The bundled CLI. A module that it loads must import `skein` by name, or the process has a second
 * copy of every class.
 */
export const BIN = join(import.meta.dirname, '../../dist/surfaces/cli/bin.js');

/**
 * Node's option for a program that needs internals: `skein` is then the source, as it is inside
 * vitest.
 */
export const FROM_SOURCE = '--conditions=skein-source';
export const SOURCE_BIN = join(import.meta.dirname, '../../src/surfaces/cli/bin.ts');
