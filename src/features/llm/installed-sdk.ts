/** Loads a model SDK on first use, so that its adapter can be imported even if the SDK is not installed. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { SkeinError } from '../../core/kernel/index.ts';

/**
 * Returns a loader for the same ES module that the application imports. It is synchronous, because a handler must not wait
 * outside its steps.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller names the module's type
export function installedSdk<T>(name: string, entryPoint: string): () => T {
  let sdk: T | undefined;
  const locate = (): string => {
    try {
      return fileURLToPath(import.meta.resolve(name));
    } catch (cause) {
      throw new SkeinError('missing-package', `${entryPoint} needs a package that is not installed: npm install ${name}`, {
        cause,
      });
    }
  };
  return () => (sdk ??= createRequire(import.meta.url)(locate()) as T);
}
