/**
 * Loads a model SDK on first use, so that its adapter can be imported even if the SDK is not
 * installed. Skein can be installed beside any version of it, so this is also where the version is
 * checked.
 */
import { readFileSync } from 'node:fs';
import { createRequire, findPackageJSON } from 'node:module';
import { fileURLToPath } from 'node:url';
import { SkeinError } from '../../core/kernel/index.ts';
import { compareRelease } from '../../platform/release.ts';

/**
 * Returns a loader for the same ES module that the application imports. It is synchronous, because
 * a handler must not wait outside its steps. `supported` is the release line that the adapter is
 * written for, such as `7` or `0.20`.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller names the module's type
export function installedSdk<T>(name: string, supported: string, entryPoint: string): () => T {
  let sdk: T | undefined;
  const install = `npm install ${name}@${supported}`;
  const locate = (): string => {
    try {
      return fileURLToPath(import.meta.resolve(name));
    } catch (cause) {
      throw new SkeinError(
        'missing-package',
        `${entryPoint} needs a package that is not installed: ${install}`,
        { cause },
      );
    }
  };
  const load = (): T => {
    const path = locate();
    const { version } = JSON.parse(
      readFileSync(findPackageJSON(name, import.meta.url)!, 'utf8'),
    ) as { version: string };
    const order = compareRelease(version, supported);
    if (order < 0) {
      throw new SkeinError(
        'missing-package',
        `${entryPoint} needs ${name} ${supported}, and found ${version}: ${install}`,
      );
    }
    if (order > 0) {
      process.emitWarning(
        `${entryPoint} is tested with ${name} ${supported}, and found ${version}`,
        {
          code: 'skein-untested-sdk',
        },
      );
    }
    return createRequire(import.meta.url)(path) as T;
  };
  return () => (sdk ??= load());
}

/**
 * Loads a package in whichever version is installed, or returns undefined if there is none that
 * loads.
 */
export function findSdk(name: string): unknown {
  try {
    return createRequire(import.meta.url)(fileURLToPath(import.meta.resolve(name)));
  } catch {
    return undefined;
  }
}
