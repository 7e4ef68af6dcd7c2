import { inBrowser } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { nextTick } from 'vue'
import './style.css'

/** @type {import('vitepress').Theme} */
export default {
  extends: DefaultTheme,
  enhanceApp({ router }) {
    if (inBrowser) router.onAfterRouteChange = () => void nextTick(markTarget)
  },
}

/** The router changes the address with pushState, which does not update :target. */
function markTarget() {
  document.querySelector('.target')?.classList.remove('target')
  document.getElementById(location.hash.slice(1))?.classList.add('target')
}
