/**
 * The `prepare` script: builds the package when npm installs it from a git URL, where npm does not run `prepack`.
 * It does nothing in a checkout's own `npm ci`, `npm install` or `npm pack`.
 * This file is plain JavaScript because it may run on a Node that cannot strip types.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join, sep } from 'node:path';

const { env } = process;
const here = realpathSync('.');
const isDependency = env.npm_package_resolved !== undefined && realpathSync(env.INIT_CWD ?? '.') !== here;

if (isDependency) {
  const installed = join(env.npm_config_global_prefix ?? '', 'lib', 'node_modules', env.npm_package_name);
  const needsRepair = isLinkToTemporaryClone(installed);
  if (needsRepair) {
    unlinkSync(installed);
    mkdirSync(installed);
  }
  if (needsRepair || !existsSync('node_modules/.bin/tsc')) npm('ci', '--include=dev', '--include=optional', '--prefer-offline');
  npm('run', 'prepack');
  if (needsRepair) copyDependencies(installed);
}

/**
 * npm passes `--global` on to the install that should fetch the clone's build tools. That install instead replaces the
 * half-installed package with a link to the temporary clone, which loses the dependencies and is left dangling afterwards.
 */
function isLinkToTemporaryClone(path) {
  // Any other linked folder is a checkout that the user linked on purpose.
  return here.includes(`${sep}git-clone`) && existsSync(path) && lstatSync(path).isSymbolicLink() && realpathSync(path) === here;
}

function copyDependencies(target) {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  for (const [path, { dev, devOptional, optional }] of Object.entries(packages)) {
    if (path !== '' && !dev && !devOptional && !optional) {
      cpSync(path, join(target, path), { recursive: true, verbatimSymlinks: true });
    }
  }
}

function npm(...args) {
  const local = ['--global=false', '--location=project', `--prefix=${here}`];
  execFileSync(env.npm_node_execpath, [env.npm_execpath, ...args, ...local], { stdio: 'inherit' });
}
