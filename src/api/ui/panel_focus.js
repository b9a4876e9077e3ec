// Moves the focus to the alert panel when it opens, and back to the list when it closes.

/** @type {{ view: string, panel?: string }} */
let shown = { view: '' };
/** @type {HTMLElement | undefined} The element that opened the panel. */
let opener;

/**
 * Call this after `draw()`, so that the focus moves in the frame that shows the change.
 * @param {string} view
 * @param {string} [panel] Identifies what the panel shows, if it is open.
 */
export function followPanel(view, panel) {
  const before = shown;
  shown = { view, panel };
  if (panel === before.panel) return;
  const focused = document.activeElement;
  if (panel && focused instanceof HTMLElement && !focused.closest('.panel'))
    opener = focused.closest('main') ? focused : undefined;
  if (!panel && view !== before.view) return;
  requestAnimationFrame(() => {
    const back = opener?.isConnected ? opener : document.getElementById('main');
    (panel ? document.getElementById('panel') : back)?.focus();
  });
}

/** The row that `j` and `k` start from: the focused one, or the one that opened the focused panel. */
export function currentRow() {
  const focused = document.activeElement;
  return (focused?.closest('.panel') ? opener : focused)?.closest('[data-row]');
}
