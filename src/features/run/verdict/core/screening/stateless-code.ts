/**
 * Recognises code that can leave nothing behind in its process: it keeps no object between calls, and assigns only to local
 * variables. It works on text, and takes any form that it does not know for state. Imported files are the caller's concern.
 */
import { findOutsideBrackets } from '../strength/brackets.ts';
import { withoutTypeScriptTypes } from '../strength/type-annotations.ts';
import { type SourceViews, sourceViews, syntaxForPath } from './source-views.ts';

/** A test file that nothing imports may keep objects, because no other file can see them. */
export function isStateless(path: string, source: string, mayKeepObjects: boolean): boolean {
  const syntax = syntaxForPath(path);
  if (syntax === 'python') return isStatelessPython(sourceViews(source, syntax), mayKeepObjects);
  return syntax === 'javascript' && isStatelessJavaScript(sourceViews(source, syntax), mayKeepObjects);
}

const PYTHON_HARMLESS =
  /^import \w+$|\b(?:pytest|unittest)(?:\.| import )(?:raises|approx|param|mark\.parametrize|TestCase|main\(\))(?![\w,])|__(?:name|all|future|version)__/gm;
/** The keywords, built-ins and hooks by which code reaches beyond its own variables. */
const PYTHON_REACH =
  /\b(?:globals?|locals|vars|del|[gs]etattr|delattr|exec|eval|open|sys|os|pytest\w*|unittest|load_tests|__\w+__)\b|\bas \w+\.|\bfor [\w, ()]*(?<! in\b.*)\./;
const PYTHON_MEMBER_WRITE = /(?:[.(]|(?<![\w\]])\[).*(?:[^=!<>\n]|<<|>>)=(?!=)/;
const PYTHON_FUNCTION = /^([ \t]*)(?:async )?def .*(?:\n(?:\1[ \t].*|[ \t]*$))*/gm;
const PYTHON_DECLARATION = /^(?:|(?:import|from) .*|class \w+(?:\(\))?:|pass|@staticmethod|__all__ = \[\]|[\w: ]+=[\w ".*/+-]+)$/;

function isStatelessPython({ text, code }: SourceViews, mayKeepObjects: boolean): boolean {
  const outline = emptyBrackets(code);
  const callsInString = /\b(?:fr?|rf)(?:"""|'''|["'].*\{[^}\n]*\()/i.test(text);
  if (callsInString || PYTHON_REACH.test(code.replaceAll(PYTHON_HARMLESS, '')) || PYTHON_MEMBER_WRITE.test(outline)) return false;

  const given = new Set(['self', ...words(text, /(?<=parametrize\(\s*)(?:["'][\w, ]+|[[(][\w,"' ]+)/g)]);
  const usesFixture = words(code.replaceAll(/: \w+/g, ''), /(?<=def test\w*\()[^)]*/g).some((name) => !given.has(name));
  if (mayKeepObjects) return !usesFixture;

  const keepsDefault = [...code.matchAll(/(?<=\bdef \w+[[(])/g)].some(({ index }) =>
    /=[^,]*[[({]/.test(code.slice(index, findOutsideBrackets(code, index, ''))),
  );
  return !keepsDefault && consistsOf(outline.replaceAll(PYTHON_FUNCTION, ''), PYTHON_DECLARATION);
}

const JS_KEYWORD =
  /^(?:if|else|for|of|in|while|do|switch|case|default|break|continue|return|throw|try|finally|new|typeof|instanceof|async|await|export|from|as|true|false|null|undefined)$/;
const JS_GLOBAL =
  /^(?:require|describe|context|it|test|Math|JSON|Number|String|Boolean|BigInt|Array|Map|Set|Date|Promise|\w*Error|NaN|Infinity|isNaN|parseInt|parseFloat)$/;
const JS_VARIABLE = /\b(?:const|let|var) +(?:\w+|[[{][\w\s,:]*[\]}])/g;
const JS_BINDING = /\b(?:import|export(?= \{))[\w\s,{}*]*|\b(?:function|catch)\b[\w ]*\([^()]*|(?:\([^()]*\)|\b\w+) *=>/g;
/** A name that is neither a member nor the key of an object. */
const JS_REFERENCE = /(?<![\w$]|[^.]\.)(?!Object\.(?:keys|values|entries)\b|(?<=[{,]\s*)\w+:)[A-Za-z_$][\w$]*/g;
const JS_REACH = /\b(?:constructor|prototype|__\w+__|call|apply|bind|only|use|should)\b|\]\(|(?:\+\+|--)[\w(]+[.[]/;
/** The target of an assignment: a name, a member with its dot, or the end of a bracket. */
const JS_TARGET = /(?:\.\s*[\w$]+|\b\w+|[)\]}])(?=\s*(?:(?:[-+*/%&|^?]*|<<|>>+)=(?![=>])|\+\+|--| of\b))/g;
const JS_EXPORT = /^(?:module\.)?exports(?:\.\w+)? =/gm;
const JS_DECLARATION =
  /^(?:export (?:default )?)?(?:const (?:\w+|\{\}) *= *)?(?:|import .*|[\w ".*/+-]+(?<!\b(?:let|var|new) .*|\w")|require\(\)[.\w]*|(?:async )?(?:function[\w ]*\(\) *\{\}|(?:\(\)|\w+) *=>[^,]*))$/;

function isStatelessJavaScript(views: SourceViews, mayKeepObjects: boolean): boolean {
  const exportsLate = views.code.match(JS_EXPORT)?.length !== emptyBrackets(views.code).match(JS_EXPORT)?.length;
  const code = withoutTypeScriptTypes(views.code).replaceAll(JS_EXPORT, 'const exported =');
  const bound = new Set([...words(code, JS_VARIABLE), ...words(code, JS_BINDING)]);
  const isKnown = (name: string): boolean => bound.has(name) || JS_KEYWORD.test(name) || JS_GLOBAL.test(name);
  if (exportsLate || JS_REACH.test(code) || !words(code, JS_REFERENCE).every(isKnown)) return false;

  const functions = words(code, /\bfunction +\w+/g);
  const targets: string[] = code.replaceAll(JS_VARIABLE, ';').match(JS_TARGET) ?? [];
  if (targets.some((target) => !bound.has(target) || functions.includes(target))) return false;

  const keepsLastIndex = /= *\/.*\/\w*[gy]/.test(views.text);
  const outline = emptyBrackets(code.replaceAll(/^(?:const exported =|export) \{[\w\s,]*\}|(?<==>)\s+/gm, ''));
  return mayKeepObjects || (!keepsLastIndex && consistsOf(outline, JS_DECLARATION));
}

const words = (text: string, places: RegExp): string[] => (text.match(places) ?? []).join(' ').match(/[\w$]+/g) ?? [];
const consistsOf = (outline: string, form: RegExp): boolean => outline.split(/[;\n]/).every((line) => form.test(line.trim()));

function emptyBrackets(code: string): string {
  let depth = 0;
  return code.replaceAll(/([([{])|([)\]}])|[^()[\]{}]+/g, (part, opens?: string, closes?: string) => {
    depth += opens ? 1 : closes ? -1 : 0;
    return depth <= (opens ? 1 : 0) ? part : '';
  });
}
