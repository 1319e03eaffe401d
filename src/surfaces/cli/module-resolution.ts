/**
 * How this process finds the modules beside a module. Node asks the disk and package.json about each one that is imported, two fifths of
 * the time it takes to load it. Where a neighbour with its whole name is, and what it is, follows from that name; only our own files
 * are found so, and those that can be nothing but modules.
 */
import { registerHooks } from 'node:module';

const OWN = new URL('../../', import.meta.url).href;

export function findNeighboursByName(): void {
  registerHooks({
    resolve(name, context, next) {
      const { parentURL = '' } = context;
      const ending = name.startsWith('.') ? /\.(?:mjs|[jt]s)$/.exec(name)?.[0] : undefined;
      if (ending === undefined || !(parentURL.startsWith(OWN) || (ending === '.mjs' && parentURL !== '')))
        return next(name, context);
      const format = ending === '.ts' ? 'module-typescript' : 'module';
      return { url: new URL(name, parentURL).href, format, shortCircuit: true };
    },
  });
}
