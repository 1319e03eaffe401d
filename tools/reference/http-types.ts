/**
 * The TypeScript types of the HTTP API, which openapi-typescript generates from the OpenAPI
 * document.
 */
import { registerHooks } from 'node:module';
import { buildOpenApi } from '../../src/surfaces/http/openapi.ts';
import { ROUTES } from '../../src/surfaces/http/routes/index.ts';

export const HTTP_TYPES_FILE = 'schema/http-api.d.ts';

export async function generateHttpTypes(): Promise<string> {
  const types = await generateClientTypes(buildOpenApi(ROUTES, '1'), { immutable: true });
  return `// Generated from the routes in src/surfaces/http. Edit those and run: npm run generate\n${types}`;
}

export async function generateClientTypes(document: object, options: object = {}): Promise<string> {
  // The generator needs the JavaScript API of TypeScript 5.
  const hooks = registerHooks({
    resolve: (name, context, next) =>
      next(name === 'typescript' ? 'typescript-classic' : name, context),
  });
  const { default: generate, astToString } = await import('openapi-typescript').finally(() =>
    hooks.deregister(),
  );
  return astToString(await generate(JSON.stringify(document), options));
}
