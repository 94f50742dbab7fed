package ui

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net/http"
	"sync"
	"time"

	"millrace/tools/web/console/assets"
)

// assetURLs has the result of assetURL for each file name.
var assetURLs sync.Map

// assetURL returns an address that changes with the file's content, so that browsers can keep the file indefinitely.
func assetURL(file string) (string, error) {
	if url, ok := assetURLs.Load(file); ok {
		return url.(string), nil
	}
	content, err := assets.FS.ReadFile(file)
	if err != nil {
		return "", err
	}
	url := fmt.Sprintf("/static/%08x/%s", crc32.ChecksumIEEE(content), file)
	assetURLs.Store(file, url)
	return url, nil
}

func serveAsset(w http.ResponseWriter, r *http.Request) {
	file := r.PathValue("file")
	content, err := assets.FS.ReadFile(file)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	// During an upgrade behind a load balancer, the address may be that of another version's file.
	if url, _ := assetURL(file); url == r.URL.Path {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeContent(w, r, file, time.Time{}, bytes.NewReader(content))
}
