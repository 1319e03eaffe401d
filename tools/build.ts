/**
 * `node tools/build.ts`: bundles Skein into `dist/`, unless that is up to date. `tsc -b` writes the
 * type declarations.
 */
import { buildIfStale } from './build/dist.ts';

await buildIfStale();
