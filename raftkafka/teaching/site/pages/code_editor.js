"use strict";
// The editor for a solution, built on CodeMirror. `labs.css` has its colours, so it follows the theme of the page.

const DEFAULT_INDENT = "    ";
const LONG_DOCSTRING_LINES = 10;

/** Marks the line that starts at a position as the one that failed. The position null removes the mark. */
const markFailingLine = CodeMirror.StateEffect.define();
const failingLine = CodeMirror.StateField.define({
  create: () => CodeMirror.Decoration.none,
  update(marks, transaction) {
    const effect = transaction.effects.find((candidate) => candidate.is(markFailingLine));
    if (!effect) return marks.map(transaction.changes);
    if (effect.value === null) return CodeMirror.Decoration.none;
    return CodeMirror.Decoration.set([CodeMirror.Decoration.line({ class: "failing-line" }).range(effect.value)]);
  },
  provide: (field) => CodeMirror.EditorView.decorations.from(field),
});

class CodeEditor {
  #view;
  #onChange;
  #checked; // The document that was last graded. The line numbers in a report refer to it.
  #changesSinceCheck;

  /** Creates the editor inside an element. It calls `onChange` after every edit. */
  constructor(parent, onChange) {
    this.#view = new CodeMirror.EditorView({ parent });
    this.#onChange = onChange;
  }

  get text() {
    return this.#view.state.doc.toString();
  }

  get hasChangedSinceCheck() {
    return !this.#view.state.doc.eq(this.#checked);
  }

  /** Shows another solution, with an empty undo history. */
  load(text) {
    this.#view.setState(CodeMirror.EditorState.create({ doc: text, extensions: this.#extensions() }));
    this.beginCheck();
    this.#showStart();
  }

  /** Replaces the whole text in one step, which the student can undo. */
  replace(text) {
    const changes = { from: 0, to: this.#view.state.doc.length, insert: text };
    this.#view.dispatch({ changes, effects: markFailingLine.of(null), annotations: CodeMirror.isolateHistory.of("full") });
    this.#showStart();
    this.#view.focus();
  }

  /** Remembers the current text as the one that is being graded. */
  beginCheck() {
    this.#checked = this.#view.state.doc;
    this.#changesSinceCheck = CodeMirror.ChangeSet.empty(this.#checked.length);
    this.#view.dispatch({ effects: markFailingLine.of(null) });
  }

  /** Returns whether the graded text had a line with this number. */
  hadLine(number) {
    return number >= 1 && number <= this.#checked.lines;
  }

  /** Marks a line of the graded text as the one that failed. */
  markLine(number) {
    const line = this.#view.state.doc.lineAt(this.#positionNow(number));
    this.#view.dispatch({ effects: markFailingLine.of(line.from) });
  }

  /** Moves the cursor to a line of the graded text. */
  goToLine(number) {
    const anchor = this.#positionNow(number);
    this.#view.dispatch({ selection: { anchor }, effects: CodeMirror.EditorView.scrollIntoView(anchor, { y: "center" }) });
    this.#view.focus();
  }

  openSearch() {
    CodeMirror.openSearchPanel(this.#view);
  }

  /** Returns where the code on a line of the graded text is after the edits since then. */
  #positionNow(number) {
    const { doc } = this.#view.state;
    const line = this.#checked.line(number);
    const position = line.from + Math.max(0, line.text.search(/\S/));
    // After the student has opened a newer version of the file, the line's number is all that is left of it.
    if (this.#changesSinceCheck.touchesRange(position) === "cover") return doc.line(Math.min(number, doc.lines)).from;
    return this.#changesSinceCheck.mapPos(position, 1);
  }

  /** Scrolls to the top, and folds the handout with which a file from `raftkafka lab start` begins. */
  #showStart() {
    const effects = [CodeMirror.EditorView.scrollIntoView(0)];
    const docstring = /^(?:#.*\n|\n)*r?"""(.*\n[^]*?)(?<!\\)"""/d.exec(this.text);
    if (docstring && docstring[1].split("\n").length > LONG_DOCSTRING_LINES) {
      const [start, end] = docstring.indices[1];
      effects.push(CodeMirror.foldEffect.of({ from: this.#view.state.doc.lineAt(start).to, to: end }));
    }
    this.#view.dispatch({ selection: { anchor: 0 }, effects });
  }

  #extensions() {
    const { EditorState, EditorView } = CodeMirror;
    return [
      CodeMirror.lineNumbers(),
      CodeMirror.foldGutter(),
      CodeMirror.highlightActiveLineGutter(),
      CodeMirror.highlightSpecialChars(),
      CodeMirror.drawSelection(),
      CodeMirror.history(),
      CodeMirror.pythonLanguage,
      CodeMirror.syntaxHighlighting(CodeMirror.classHighlighter),
      CodeMirror.bracketMatching(),
      CodeMirror.indentOnInput(),
      CodeMirror.indentUnit.compute(["doc"], (state) => indentationOf(state.doc.toString())),
      CodeMirror.search({ top: true }),
      CodeMirror.highlightSelectionMatches(),
      // After Escape, CodeMirror leaves the next Tab to the browser, so keyboard users can get out.
      CodeMirror.keymap.of([CodeMirror.indentWithTab, ...CodeMirror.searchKeymap, ...CodeMirror.historyKeymap, ...CodeMirror.foldKeymap, ...CodeMirror.defaultKeymap]),
      failingLine,
      EditorState.phrases.of(editorPhrases()),
      EditorView.contentAttributes.of({ id: "source", tabindex: "0", "aria-label": t("editor.source"), "aria-describedby": "editor-hint" }),
      EditorView.updateListener.of((update) => {
        if (!update.docChanged) return;
        this.#changesSinceCheck = this.#changesSinceCheck.compose(update.changes);
        this.#onChange();
      }),
    ];
  }
}

/** Returns the indentation of the first block in a file. New lines must use the same, because Python rejects a mix of tabs and spaces. */
function indentationOf(source) {
  const block = /^(?:def|class) [^]*?:[ \t]*(?:#.*)?\n(?:[ \t]*(?:#.*)?\n)*(\t| +)/m.exec(source);
  return block ? block[1] : DEFAULT_INDENT;
}

/** Returns the translations of CodeMirror's own texts. */
function editorPhrases() {
  return {
    Find: t("editor.find"),
    Replace: t("editor.search.replacement"),
    next: t("editor.search.next"),
    previous: t("editor.search.previous"),
    "match case": t("editor.search.matchCase"),
    regexp: t("editor.search.regexp"),
    "by word": t("editor.search.wholeWords"),
    replace: t("editor.search.replace"),
    "replace all": t("editor.search.replaceAll"),
    close: t("close"),
    "Go to line": t("editor.search.goToLine"),
    go: t("editor.search.go"),
    "Fold line": t("editor.fold"),
    "Unfold line": t("editor.unfold"),
    unfold: t("editor.unfold"),
  };
}
