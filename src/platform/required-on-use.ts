/** Lets an entry point export a function or class without loading its module until it is used. */
import { createRequire } from 'node:module';
import { extname } from 'node:path';

/**
 * A stand-in for a synchronous function or a class, which cannot wait for `import()`. `path` is
 * relative to the URL `base`, without an extension.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller states the type of what is loaded
export function requiredOnUse<T>(base: string, path: string, name: string): T {
  type Target = () => unknown;
  let loaded: Target | undefined;
  const target = (): Target =>
    (loaded ??= (createRequire(base)(path + extname(base)) as Record<string, Target>)[name]!);
  // Not an arrow function, because a proxy can be constructed only if its target can.
  return new Proxy(function () {}, {
    apply: (_, self, args) => Reflect.apply(target(), self, args) as unknown,
    construct: (_, args, subclass) => Reflect.construct(target(), args, subclass) as object,
    get: (_, key) => Reflect.get(target(), key) as unknown,
  }) as T;
}
