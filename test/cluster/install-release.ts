/** Runs a test's fleet under an installed earlier release. */
import { cpSync, mkdirSync, readdirSync, readFileSync, realpathSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';

const CHECKOUT = join(import.meta.dirname, '../..');
export const released = process.env.SKEIN_TEST_RELEASED;
export const releasedVersion =
  released && JSON.parse(readFileSync(realpathSync(released).replace(/\/dist\/.*/, '/package.json'), 'utf8')).version;

/** Copies the installed release and a fleet's file into a project that has the SDKs, and returns its program. */
export function installRelease(project, file) {
  const [, installed, program] = /^(.*\/node_modules\/skein)\/(.*)$/.exec(realpathSync(released));
  const modules = join(project, 'node_modules');
  mkdirSync(modules, { recursive: true });
  for (const name of readdirSync(join(CHECKOUT, 'node_modules')).filter((entry) => entry !== 'skein')) {
    symlinkSync(join(CHECKOUT, 'node_modules', name), join(modules, name));
  }
  cpSync(installed, join(modules, 'skein'), { recursive: true });
  cpSync(file, join(project, basename(file)));
  return join(modules, 'skein', program);
}
