/**
 * Compiles a user's source file that needs more than Node's type stripping, such as JSX, enums or
 * decorators. The TypeScript compiler is loaded on first use.
 */
import { createRequire, setSourceMapsSupport } from 'node:module';
import type classic from 'typescript-classic';

/** The tsconfig options that affect runtime behaviour. Others are ignored. */
const HONOURED = [
  'emitDecoratorMetadata',
  'experimentalDecorators',
  'jsx',
  'jsxFactory',
  'jsxFragmentFactory',
  'jsxImportSource',
  'target',
  'useDefineForClassFields',
];
/**
 * Signs that a file expects the classic JSX transform, which calls a factory such as
 * `React.createElement`.
 */
const CLASSIC_JSX = /@jsx\s|^\s*import\s+(?:\*\s+as\s+)?React\b/m;

/** `typescript-classic` is the TypeScript package that has the JavaScript compiler API. */
let compiler: typeof classic | undefined;

/** The result has an inline source map. Throws a `SyntaxError` whose stack has the position. */
export function compile(
  source: string,
  path: string,
  format: 'module' | 'commonjs',
  configured: Readonly<Record<string, unknown>>,
): string {
  const ts = (compiler ??= createRequire(import.meta.url)('typescript-classic') as typeof classic);
  // Node keeps each map in memory, and Skein's own are large.
  const nodeModules = path.includes('/node_modules/');
  if (nodeModules || !process.sourceMapsEnabled) setSourceMapsSupport(true, { nodeModules });
  const { options } = ts.convertCompilerOptionsFromJson(
    Object.fromEntries(HONOURED.map((name) => [name, configured[name]])),
    '',
  );
  const { ES2022, ES2024, ESNext } = ts.ScriptTarget;
  const { Preserve, React, ReactJSX, ReactNative } = ts.JsxEmit;
  // `preserve` leaves JSX to a framework's compiler, which does not run here, so a transform must
  // be chosen.
  const isUndecided =
    options.jsx === undefined || options.jsx === Preserve || options.jsx === ReactNative;
  const isClassic =
    options.jsxImportSource === undefined &&
    (options.jsxFactory !== undefined || CLASSIC_JSX.test(source));
  const { outputText, diagnostics = [] } = ts.transpileModule(source, {
    fileName: path,
    reportDiagnostics: true,
    compilerOptions: {
      ...options,
      ...(isUndecided ? { jsx: isClassic ? React : ReactJSX } : {}),
      useDefineForClassFields:
        options.useDefineForClassFields ?? (options.target ?? ESNext) >= ES2022,
      // Async functions must stay native, because the flow engine reads their stack frames.
      target: ES2024,
      module: format === 'module' ? ts.ModuleKind.Preserve : ts.ModuleKind.CommonJS,
      esModuleInterop: true,
      inlineSourceMap: true,
    },
  });
  const problem = diagnostics.find(({ file }) => file !== undefined);
  if (problem === undefined) return outputText;
  const { line, character } = problem.file!.getLineAndCharacterOfPosition(problem.start ?? 0);
  const error = new SyntaxError(ts.flattenDiagnosticMessageText(problem.messageText, ' '));
  error.stack = `SyntaxError: ${error.message}\n    at ${path}:${line + 1}:${character + 1}`;
  throw error;
}
