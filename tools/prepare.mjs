/**
 * The `prepare` script: builds the package when npm installs it from a git URL, where npm does not run `prepack`.
 * It does nothing in a checkout's own `npm ci`, `npm install` or `npm pack`.
 * This file is plain JavaScript because it may run on a Node that cannot strip types.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join, sep } from 'node:path';

const { env } = process;
const here = realpathSync('.');
const isDependency = env.npm_package_resolved !== undefined && realpathSync(env.INIT_CWD ?? '.') !== here;

if (isDependency) {
  // A linked folder is the user's own checkout; npm clones a git dependency into its cache.
  if (here.includes(`${sep}git-clone`)) undoGlobalLink();
  if (!existsSync('node_modules/.bin/tsc')) npm('ci', '--include=dev', '--include=optional', '--prefer-offline');
  npm('run', 'prepack');
}

/**
 * Under `--global`, npm passes that flag on to the install that should fetch the clone's build tools. That install links the
 * temporary clone into the global folder instead, and the package would be unpacked through the link and deleted with the clone.
 */
function undoGlobalLink() {
  const target = join(env.npm_config_global_prefix ?? '', 'lib', 'node_modules', env.npm_package_name);
  if (!existsSync(target) || !lstatSync(target).isSymbolicLink() || realpathSync(target) !== here) return;
  unlinkSync(target);
  mkdirSync(target);
}

function npm(...args) {
  const local = ['--global=false', '--location=project', `--prefix=${here}`];
  execFileSync(env.npm_node_execpath, [env.npm_execpath, ...args, ...local], { stdio: 'inherit' });
}
