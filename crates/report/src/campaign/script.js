// Shows the buttons that copy commands, and unfolds the finding that the address names.
'use strict';

for (const button of document.querySelectorAll('button.copy')) {
  button.hidden = false;
  button.onclick = async () => {
    const source = button.previousElementSibling;
    try {
      await navigator.clipboard.writeText(source.textContent);
      button.textContent = 'Copied';
    } catch {
      // A page that comes over plain HTTP has no clipboard.
      getSelection().selectAllChildren(source);
      button.textContent = 'Selected';
    }
  };
}

const unfold = () => document.getElementById(location.hash.slice(1))?.closest('details')?.setAttribute('open', '');
addEventListener('hashchange', unfold);
unfold();
