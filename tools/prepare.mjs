/**
 * The `prepare` script. It provides the project's Node, and builds the package when npm installs it
 * from a git URL, where npm does not run `prepack`.
 * This file is plain JavaScript because it may run on a Node that cannot strip types.
 */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  unlinkSync,
} from 'node:fs';
import { join, sep } from 'node:path';
import { provideNode } from './provide-node.mjs';

const { env } = process;
const here = realpathSync('.');
const isDependency =
  env.npm_package_resolved !== undefined && realpathSync(env.INIT_CWD ?? '.') !== here;

if (isDependency) {
  const installed = join(
    env.npm_config_global_prefix ?? '',
    'lib',
    'node_modules',
    env.npm_package_name,
  );
  const needsRepair = isLinkToTemporaryClone(installed);
  if (needsRepair) {
    unlinkSync(installed);
    mkdirSync(installed);
  }
  if (needsRepair || !hasTools()) {
    npm(here, 'ci', '--include=dev', '--include=optional', '--prefer-offline');
  }
  provideToolchain();
  npm(here, 'run', 'prepack');
  if (needsRepair) copyDependencies(installed);
} else if (hasTools()) {
  provideToolchain();
}

function provideToolchain() {
  provideNode(npm);
  // npm leaves out an optional dependency that needs a newer Node than the one on which npm itself
  // runs.
  const { optionalDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  if (Object.keys(optionalDependencies).every((name) => existsSync(join('node_modules', name)))) {
    return;
  }
  npm(here, 'install', '--no-save', '--ignore-scripts', '--prefer-offline', '--include=dev');
}

function hasTools() {
  return existsSync('node_modules/.bin/tsc');
}

/**
 * npm passes `--global` on to the install that should fetch the clone's build tools. That install
 * instead replaces the half-installed package with a link to the temporary clone, which loses the
 * dependencies and is left dangling afterwards.
 */
function isLinkToTemporaryClone(path) {
  // Any other linked folder is a checkout that the user linked on purpose.
  return (
    here.includes(`${sep}git-clone`) &&
    existsSync(path) &&
    lstatSync(path).isSymbolicLink() &&
    realpathSync(path) === here
  );
}

function copyDependencies(target) {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  for (const [path, { dev, devOptional }] of Object.entries(packages)) {
    if (path !== '' && !dev && !devOptional && existsSync(path)) {
      cpSync(path, join(target, path), { recursive: true, verbatimSymlinks: true });
    }
  }
}

/**
 * Its output goes to standard error, because `npm pack --json` prints its result on standard
 * output.
 */
function npm(prefix, ...args) {
  const local = ['--global=false', '--location=project', `--prefix=${prefix}`];
  const node = existsSync('node_modules/.bin/node')
    ? realpathSync('node_modules/.bin/node')
    : env.npm_node_execpath;
  execFileSync(node, [env.npm_execpath, ...args, ...local], { stdio: ['ignore', 2, 2] });
}
