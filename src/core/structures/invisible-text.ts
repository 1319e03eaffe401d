/**
 * The characters that a reader cannot see, or cannot tell from a space. Every surface that shows
 * text for approval marks these.
 */

/**
 * Control, format, private-use and unassigned characters, lone surrogates, separators, everything
 * default-ignorable (Unicode Standard, section 5.21), and the symbols whose glyph is blank. Spaces,
 * tabs and line feeds are left alone.
 */
export const INVISIBLE: RegExp =
  /(?![ \t\n])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800\ufffc\u{1d159}]|\u{16fe4}/gu;

/** Replaces each invisible character by an escape such as `\u{200b}`. */
export function spellOut(text: string): string {
  return text.replaceAll(INVISIBLE, (char) => `\\u{${char.codePointAt(0)!.toString(16)}}`);
}
