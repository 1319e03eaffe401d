/** Locates the user's Gradle home, and replaces it where the sandbox cannot make it writable. */
import { existsSync } from 'node:fs';
import { cp, mkdir, symlink } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { namesIn } from '../../../../../runtime/embedded/paths.ts';
import type { Env } from './query-tool.ts';

export const GRADLE_MANIFESTS: readonly string[] = [
  'settings.gradle',
  'settings.gradle.kts',
  'build.gradle',
  'build.gradle.kts',
];

export const gradleHome = (env: Env): string =>
  env.GRADLE_USER_HOME || join(env.HOME ?? homedir(), '.gradle');

/**
 * Creates a Gradle home in `temp` that reads the user's dependencies and distributions in place,
 * and returns the variables that select it. An existing one may have been modified by a program, so
 * nothing is written to it again.
 */
export async function privateGradleHome(env: Env, temp: string): Promise<Record<string, string>> {
  const user = gradleHome(env);
  const own = join(temp, 'gradle-home');
  const isNew = await mkdir(own).then(
    () => true,
    () => false,
  );
  if (isNew) {
    for (const name of ['init.d', 'init.gradle', 'init.gradle.kts', 'gradle.properties', 'jdks']) {
      if (existsSync(join(user, name))) await symlink(join(user, name), join(own, name));
    }
    // The wrapper locks a file beside each distribution, so the directories around it must be
    // writable.
    const dists = join('wrapper', 'dists');
    for (const version of namesIn(join(user, dists))) {
      for (const at of namesIn(join(user, dists, version)).map((hash) =>
        join(dists, version, hash),
      )) {
        await mkdir(join(own, at), { recursive: true });
        for (const name of namesIn(join(user, at))) {
          await (/\.(?:lck|ok)$/.test(name) ? cp : symlink)(
            join(user, at, name),
            join(own, at, name),
          );
        }
      }
    }
  }
  const caches = join(user, 'caches');
  return {
    GRADLE_USER_HOME: own,
    ...(existsSync(join(caches, 'modules-2')) ? { GRADLE_RO_DEP_CACHE: caches } : {}),
  };
}
