import { join } from 'node:path';

/** The bundled CLI. A module that it loads must import `skein` by name, or the process has a second copy of every class. */
export const BIN = join(import.meta.dirname, '../../dist/surfaces/cli/bin.js');
