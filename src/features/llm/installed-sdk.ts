/** Loads an SDK on first use, so that an adapter can be imported without it. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { SkeinError } from '../../core/kernel/index.ts';

/** The ES module that the application imports too. It is synchronous, because a handler must not wait outside its steps. */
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
